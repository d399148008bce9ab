package main

import (
	"bytes"
	"testing"

	"github.com/dunlindb/dunlin/internal/proof/testnode"
)

func TestRestoreSucceedsOnlyWithTheBackupsProperties(t *testing.T) {
	t.Setenv("DUNLIN_URL", testnode.Start(t).Endpoints()[0])
	command(t, "", "bucket set cache conflict=lww ttl=24h", 0, "")
	command(t, "", "kv put cache a 1", 0, "")
	saved := command(t, "", "backup -", 0, "")
	command(t, "", "bucket rm cache --yes", 0, "")
	command(t, saved, "restore - --dry-run", 0,
		"bucket cache: set conflict=lww ttl=24h0m0s; 1 key written, 0 replaced, 0 kept, 0 expired, 0 refused")

	command(t, "", "kv put cache b 2", 0, "")
	const cure = "bucket set cache conflict=lww ttl=24h0m0s"
	command(t, saved, "restore - --existing replace --dry-run", 1, cure)
	command(t, saved, "restore - --existing replace", 1, cure)
	command(t, saved, "restore - --existing replace --accept-properties", 0, "1 key restored")
	command(t, "", cure, 0, "")
	command(t, saved, "restore - --existing keep", 0, "1 kept")
}

func TestRestoreCountsTheKeysOfDamagedParts(t *testing.T) {
	t.Setenv("DUNLIN_URL", testnode.Start(t).Endpoints()[0])
	command(t, "key,value\na,1\nb,2\n", "import people -", 0, "")
	saved := []byte(command(t, "", "backup -", 0, ""))
	marker := saved[:16]
	saved[bytes.LastIndex(saved, marker)-5] ^= 1
	command(t, string(saved), "restore - --into copy --damaged skip", 1, "are not restored (at least 2 keys)")
}

// An unset shell variable must not turn a restore beside the live data into one over it.
func TestRestoreRefusesAnEmptyName(t *testing.T) {
	t.Setenv("DUNLIN_URL", testnode.Start(t).Endpoints()[0])
	command(t, "", "kv put live k old", 0, "")
	saved := command(t, "", "backup -", 0, "")
	command(t, saved, "restore - --existing replace --into=", 1, "--into is empty")
	command(t, saved, "restore - --existing replace --bucket=", 1, "--bucket is empty")
}
