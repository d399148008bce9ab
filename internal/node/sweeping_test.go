package node

import (
	"testing"

	"github.com/dunlindb/dunlin/internal/storage"
	"github.com/dunlindb/dunlin/internal/wire"
)

func TestThePassedTimeOfVersion1IsRead(t *testing.T) {
	dir, err := storage.LockDir(t.TempDir(), "test")
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	millis := int64(1_800_000_000_000)
	if err := dir.Save(passedFile, wire.Marshal(1, &millis)); err != nil {
		t.Fatal(err)
	}
	if past := (&Node{dir: dir}).passedBefore(); past.Time.UnixMilli() != millis || past.Behind {
		t.Errorf("%+v", past)
	}
}
