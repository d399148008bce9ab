package storage

import (
	"encoding/hex"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/wire"
	"github.com/dunlindb/dunlin/vclock"
)

var rewrite = flag.Bool("rewrite", false, "write the golden files anew; a changed file is a changed disk format")

func goldenRecord() (replica.Key, vclock.Record) {
	k := replica.Key{Partition: 513, Bucket: "bücket", Key: "a\x00\xff"}
	o := vclock.Merge(peerObject(7, 3, "value"), peerObject(9, 1, "other"))
	o.Siblings[0].Expiry = 1_900_000_000_000
	o.Siblings[0].ContentType = "text/plain"
	o.Siblings[1].Deleted, o.Siblings[1].Value = true, nil
	o.Siblings[1].Stamp = 1 << 30
	o.Siblings[1].ID = vclock.WriteID{Key: [16]byte{1}, Body: [16]byte{2}, Client: true}
	o.Retired = []vclock.Retired{{ID: vclock.WriteID{Key: [16]byte{3}, Client: true}, At: 1_800_000_000_000}}
	return k, vclock.Record{Object: o, Own: vclock.Own{Actor: o.Context[0].Actor, Counter: 3, Incarnation: 0x0102030405060708}}
}

func encodeObject(o vclock.Object) []byte {
	e := wire.NewEncoder()
	defer e.Free()
	o.Encode(e)
	return e.Copy()
}

func checkGolden(t *testing.T, name string, got []byte) {
	t.Helper()
	path := filepath.Join("testdata", name)
	text := hexLines(got)
	if *rewrite {
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if text != string(want) {
		t.Errorf("%s: the format on the disk has changed:\n%s\nwant:\n%s", name, text, want)
	}
}

func hexLines(b []byte) string {
	var lines strings.Builder
	for i := 0; i < len(b); i += 32 {
		lines.WriteString(hex.EncodeToString(b[i:min(i+32, len(b))]) + "\n")
	}
	return lines.String()
}

func be64(b []byte, v uint64) {
	for i := range 8 {
		b[i] = byte(v >> (56 - 8*i))
	}
}

func TestStateGolden(t *testing.T) {
	checkGolden(t, "state.hex", seal(stateMagic, "layout", []byte("content")))
}
