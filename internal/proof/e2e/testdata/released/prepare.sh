#!/bin/bash
# Puts the new code into $WORK/old and $WORK/mixed, which both hold the source of the latest release.
# $NEW is the new source, and $PROGRAM is its program.
set -euo pipefail
cd "$WORK"

# witness DIR PROGRAM makes DIR/dunlin, which creates the file ran and then becomes the program.
witness() {
  mkdir "$1"
  printf '#!/bin/sh\n: >%q\nexec %q "$@"\n' "$WORK/ran" "$2" >"$1/dunlin"
  chmod +x "$1/dunlin"
}
witness real "$PROGRAM"
go test -C "$NEW" -c -o "$WORK/bin/dunlin" ./cmd/dunlin
witness fake "$WORK/bin/dunlin"

# old keeps its clients. Its program can only forward to the new one.
sed -i -E 's/^func (main|run)\(/func _(/' old/cmd/dunlin/main.go
cp "$NEW/internal/proof/e2e/testdata/released/forward.go" old/cmd/dunlin

# mixed gets the new clients, and keeps no source of the old clients or of the old program.
rm -r mixed/cmd mixed/client/{python,javascript}/src
find mixed/client -maxdepth 1 -name '*.go' ! -name '*_test.go' -delete
(cd "$NEW" && tar -c --exclude='*_test.go' go.mod go.sum client/*.go client/{python,javascript}/src) | tar -x -C mixed

# The suites have no network.
go mod download -C old
go mod download -C mixed
