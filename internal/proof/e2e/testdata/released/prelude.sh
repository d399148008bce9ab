# shellcheck shell=bash
# What the jobs of released_table_test.go share.
set -euo pipefail

# value NUMBER prints a value that suits the kind of $B.
value() { echo "${FORMAT/\%d/$1}"; }

# fill writes two keys, and records prints the same keys for an import.
fill() {
  dunlin kv put "$B" ann "$(value 100)"
  dunlin kv put "$B" bob "$(value 200)"
}
records() { printf '{"key":"%s","value":%s}\n' ann "$(value 100)" bob "$(value 200)"; }

application() {
  dunlin kv put "$B" ann "$(value 70)"
  dunlin kv rm "$B" bob
}

# http METHOD PATH [OPTION...] sends a request with curl, and records the status.
http() { curl -sS -o /dev/null -w '%{http_code}\n' -X "$1" "$DUNLIN_URL$2" "${@:3}" >>seen; }

save() { dunlin backup f --bucket "$B"; }

# saved FILE records how many keys a backup holds.
saved() { dunlin backup verify "$1" | grep -oE '^[0-9]+ keys?' >>seen; }

copy_from() { dunlin restore "$1" --bucket "$B" --into "$COPY" --existing replace; }

# as_user ARGUMENT... runs dunlin with the token in the file token.
as_user() { DUNLIN_SECRET='' DUNLIN_TOKEN=$(<token) dunlin "$@"; }
