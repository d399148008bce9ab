# Follows docs/install.md inside a new Debian with systemd. /dist has the release, and $1 is its commit.
set -euxo pipefail
commit=$1
trap 'journalctl -u dunlin --no-pager -n 20' ERR
cd /dist

ready() {
  for _ in {1..600}; do
    dunlin health "$@" 2>/dev/null && return
    sleep 0.3
  done
  return 1
}
get() { busybox wget -qO- "http://127.0.0.1:8000$1"; }
answers() { busybox wget -qO- --header "Host: $1" http://127.0.0.1:8000/version 2>&1; }
unit() { systemctl show --value -p "$1" dunlin; }
holds() { [ "$(dunlin kv get demo greeting "$@")" = hello ]; }

sha256sum --check SHA256SUMS
[ "$(grep -cE ' dunlindb-.*\.(whl|tgz)$' SHA256SUMS)" = 2 ]
grep -q ' dunlin-.*\.tgz$' SHA256SUMS

: the settings of release 0.3 were a conffile, which an upgrade keeps without a question
mkdir -p /tmp/old/{DEBIAN,etc/dunlin}
printf 'Package: dunlin\nVersion: 0.3.0\nArchitecture: all\nMaintainer: none\nDescription: old settings\n' >/tmp/old/DEBIAN/control
echo /etc/dunlin/dunlin.yaml >/tmp/old/DEBIAN/conffiles
echo 'name: packaged' >/tmp/old/etc/dunlin/dunlin.yaml
dpkg-deb --build /tmp/old /tmp/old.deb
for settings in 'name: packaged' 'name: edited'; do
  dpkg -i /tmp/old.deb
  echo "$settings" >/etc/dunlin/dunlin.yaml
  dpkg -i dunlin_*.deb
  [ "$(cat /etc/dunlin/dunlin.yaml)" = "$settings" ]
  dpkg --purge dunlin
  [ ! -e /etc/dunlin ]
done
userdel dunlin

: the first installation starts nothing
dpkg -i dunlin_*.deb
[ "$(unit ActiveState)" = inactive ]
dpkg-query --search /usr/lib/systemd/system/dunlin.service
[ -z "$(systemd-analyze verify --man=no dunlin.service 2>&1 || echo failed)" ]
systemd-analyze security --offline=true --threshold=20 dunlin.service >/dev/null
ls /usr/share/{bash-completion/completions/dunlin,zsh/vendor-completions/_dunlin,fish/vendor_completions.d/dunlin.fish}
grep -q 'Mozilla Public License' /usr/share/doc/dunlin/THIRD-PARTY-NOTICES

: a node runs under the restrictions, and knows its commit
systemctl enable --now dunlin
ready
dunlin status
dunlin kv put demo greeting hello
pid=$(unit MainPID)
[ "$(stat -c %U "/proc/$pid")" = dunlin ]
grep -E '^Seccomp:\s+2$' "/proc/$pid/status"
grep -E '^CapBnd:\s+0+$' "/proc/$pid/status"
grep -E '^\S+ \S+ \S+ \S+ / ro,' "/proc/$pid/mountinfo"
[[ $(dunlin version) == *" $commit "* ]]
[[ $(get /version) == *"\"commit\":\"$commit\""* ]]
get /metrics >/tmp/metrics
grep "^dunlin_build_info{commit=\"$commit\"" /tmp/metrics
grep ^process_start_time_seconds /tmp/metrics

: it refuses public names
answers db1:8000
[[ $(answers db.example.com) == *403* ]]

: systemd restarts it after a crash
kill -KILL "$pid"
while [ -e "/proc/$pid" ]; do sleep 0.1; done
ready
holds

: an upgrade keeps changed settings, and restarts the node
dunlin cert /tmp/keys
cp /tmp/keys/{ca.crt,node.crt,node.key,secret} /etc/dunlin
chown dunlin /etc/dunlin/node.key /etc/dunlin/secret
cat >>/etc/dunlin/dunlin.yaml <<END
access: required
secret-file: /etc/dunlin/secret
https: :443
tls-cert: /etc/dunlin/node.crt
tls-key: /etc/dunlin/node.key
END
mkdir /etc/systemd/system/dunlin.service.d
printf '[Service]\nCapabilityBoundingSet=CAP_NET_BIND_SERVICE\nAmbientCapabilities=CAP_NET_BIND_SERVICE\n' >/etc/systemd/system/dunlin.service.d/override.conf
dpkg -i dunlin_*.deb
ready
DUNLIN_SECRET_FILE=/etc/dunlin/secret holds --url https://127.0.0.1 --ca /etc/dunlin/ca.crt

: purging stops the node, and keeps the data
pid=$(unit MainPID)
dpkg --purge dunlin
[ ! -e "/proc/$pid" ]
[ ! -e /etc/dunlin/dunlin.yaml ]
[ ! -L /etc/systemd/system/multi-user.target.wants/dunlin.service ]

: the tarball serves the same data from another directory, and finds its own address
hash -r
tar -xzf dunlin_*.tar.gz
cd dunlin_*/
ls LICENSE THIRD-PARTY-NOTICES
install dunlin /usr/local/bin
install -D -m 644 systemd/dunlin.yaml /etc/dunlin/dunlin.yaml
install -m 644 systemd/dunlin.service /etc/systemd/system
mv /var/lib/dunlin /srv/dunlin
busybox ip address add 192.0.2.1/32 dev lo
printf 'data: /srv/dunlin\naccess: open\n' >/etc/dunlin/dunlin.yaml
printf '[Unit]\nRequiresMountsFor=/srv/dunlin\n[Service]\nReadWritePaths=/srv/dunlin\n' >/etc/systemd/system/dunlin.service.d/override.conf
systemctl enable --now dunlin
ready
holds
[[ $(dunlin status) == *192.0.2.1:8000* ]]
systemctl stop dunlin
[ "$(unit Result)" = success ]

set +x
echo "all is well"
