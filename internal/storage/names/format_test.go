package names

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/storage/record"
)

// Release 0.4 reads and writes the same names.
func TestTheFormatOfAName(t *testing.T) {
	key, value := of(record.EncodeKey(replica.Key{Partition: 513, Bucket: "b", Key: "k"}))
	if got, want := fmt.Sprintf("%x %x", key, value), "6c62006b 02016c9890d2"; got != want || !bytes.Equal(key, Key("b", "k")) {
		t.Errorf("%s, want %s", got, want)
	}
}

func FuzzSliceOf(f *testing.F) {
	f.Add("k", uint16(513), []byte("damage"))
	f.Fuzz(func(t *testing.T, k string, slice uint16, other []byte) {
		key, value := of(record.EncodeKey(replica.Key{Partition: int(slice), Bucket: "b", Key: k}))
		if got, err := sliceOf(key, value, new([]byte)); err != nil || got != int(slice) {
			t.Fatalf("slice %d came back as %d, %v", slice, got, err)
		}
		if got, err := sliceOf(key, other, new([]byte)); !errors.Is(err, record.ErrCorrupt) && got == int(slice) && !bytes.Equal(other, value) {
			t.Fatalf("%x passes for %x: %v", other, value, err)
		}
	})
}
