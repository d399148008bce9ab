# The Debian package. packaging/release sets the variables, and runs nfpm in a directory with the files of the tarball.
name: dunlin
arch: ${ARCH}
version: ${DEB_VERSION}
version_schema: none
section: database
priority: optional
maintainer: The Dunlin authors <noreply@dunlin.invalid>
homepage: https://github.com/dunlindb/dunlin
description: |-
  leaderless, replicated key-value store
  Every node takes reads and writes over HTTP, and each request chooses how
  many replicas must answer. Replicas repair themselves.
depends: [passwd, init-system-helpers]
recommends: [ca-certificates]
contents:
  - {src: dunlin, dst: /usr/bin/dunlin}
  - {src: systemd/dunlin.service, dst: /usr/lib/systemd/system/dunlin.service}
  - {src: systemd/dunlin.yaml, dst: /usr/share/dunlin/dunlin.yaml} # postinst copies it
  - {dst: /etc/dunlin, type: dir}
  - {src: completion/dunlin.bash, dst: /usr/share/bash-completion/completions/dunlin}
  - {src: completion/dunlin.zsh, dst: /usr/share/zsh/vendor-completions/_dunlin}
  - {src: completion/dunlin.fish, dst: /usr/share/fish/vendor_completions.d/dunlin.fish}
  - {src: LICENSE, dst: /usr/share/doc/dunlin/copyright}
  - {src: THIRD-PARTY-NOTICES, dst: /usr/share/doc/dunlin/THIRD-PARTY-NOTICES}
  - {src: CHANGELOG.md, dst: /usr/share/doc/dunlin/CHANGELOG.md}
scripts:
  postinstall: ../debian/postinst
  preremove: ../debian/prerm
  postremove: ../debian/postrm
