package buckets

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/testnet"
)

// wholePrefix is where release 0.4 looks for a record with the property changes.
const wholePrefix = "bucket-whole/"

// readByRelease returns what release 0.3 loads of bucket b. That release skips records above typeRecord.
func readByRelease(disk *testnet.Disk) record {
	stored, _ := disk.ListMeta(metaPrefix)
	r, err := parseRecord(stored[metaPrefix+"b"])
	if err != nil || r.Changes != 0 || r.Strict || len(stored) != 1 {
		return record{}
	}
	return r
}

func TestAStepBackKeepsTheOtherProperties(t *testing.T) {
	w := newWorld(t, 2)
	w.node(1).set(t, "b", Patch{Type: new("set"), TTL: new(time.Hour), Changes: new(MinChanges)})
	whole := w.node(1).Get("b")
	rest := whole
	rest.Changes = 0
	for i := 1; i <= 2; i++ {
		if got := readByRelease(w.Disk(i)).Properties; got != rest {
			t.Fatalf("the release reads %+v at node %d", got, i)
		}
		if w.restart(i); w.node(i).Get("b") != whole {
			t.Errorf("node %d comes back with %+v", i, w.node(i).Get("b"))
		}
	}

	// The release changes the bucket at node 2. Its record is the newest, as it is for all peers.
	rest.TTL, rest.Version.Stamp = time.Minute, rest.Version.Stamp+1
	w.Disk(2).Data[metaPrefix+"b"] = record{"b", rest}.Bytes()
	if w.restart(2); w.node(2).Get("b") != rest {
		t.Errorf("after a change by the release: %+v", w.node(2).Get("b"))
	}

	w.node(1).set(t, "b", Patch{Changes: new(time.Duration)})
	if w.restart(1); w.node(1).Get("b").Changes != 0 {
		t.Errorf("a feed that was switched off is back: %+v", w.node(1).Get("b"))
	}
}

// halfDisk refuses the writes that the release reads.
type halfDisk struct {
	*testnet.Disk
	refuses bool
}

func (d *halfDisk) PutMeta(name string, value []byte) error {
	if d.refuses && strings.HasPrefix(name, metaPrefix) {
		return errDisk
	}
	return d.Disk.PutMeta(name, value)
}

func TestAChangeThatIsStoredByHalf(t *testing.T) {
	for _, crashes := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 1)
			n, disk := w.node(1), &halfDisk{Disk: w.Disk(1), refuses: true}
			n.set(t, "b", Patch{TTL: new(time.Hour), Changes: new(MinChanges)})
			deps := n.deps
			deps.Store = disk
			var err error
			if n.Registry, err = New(deps); err != nil {
				t.Fatal(err)
			}
			n.set(t, "b", Patch{TTL: new(time.Minute)})
			if disk.refuses = false; crashes {
				w.restart(1)
			}
			if got := n.Get("b"); got.TTL != time.Minute || got.Changes != MinChanges {
				t.Errorf("crash %v: the node has %+v", crashes, got)
			}
			n.Start()
			time.Sleep(time.Minute)
			n.Close()
			if got := readByRelease(w.Disk(1)); got.TTL != time.Minute {
				t.Errorf("crash %v: the release reads %+v", crashes, got)
			}
		})
	}
}

func TestEachReleaseFindsItsPartOfAStrictBucket(t *testing.T) {
	for _, unwritten := range [][]string{nil, {metaPrefix}, {metaPrefix, wholePrefix}} { // when the node crashed
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 1)
			w.node(1).set(t, "b", Patch{TTL: new(time.Hour), Changes: new(MinChanges), Strict: new(true)})
			want := w.node(1).Get("b")
			for _, prefix := range unwritten {
				delete(w.Disk(1).Data, prefix+"b")
			}
			if w.restart(1); !want.Strict || w.node(1).Get("b") != want {
				t.Errorf("without %q, the node comes back with %+v", unwritten, w.node(1).Get("b"))
			}
			w.node(1).Start()
			time.Sleep(time.Minute)
			w.node(1).Close()
			want.Strict = false
			if got, err := parseRecord(w.Disk(1).Data[wholePrefix+"b"]); err != nil || got.Properties != want {
				t.Errorf("without %q, release 0.4 reads %+v, %v", unwritten, got, err)
			}
			want.Changes = 0
			if got := readByRelease(w.Disk(1)); got.Properties != want {
				t.Errorf("without %q, release 0.3 reads %+v", unwritten, got)
			}
			w.node(1).set(t, "b", Patch{Strict: new(false)})
			if w.restart(1); w.node(1).Get("b").Strict {
				t.Error("strict quorums were switched off, and are back")
			}
		})
	}
}
