package antientropy

import (
	"context"
	"math/rand/v2"
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/proof/tier"
)

// Whatever a node has missed, each side reads a partition once, and names only keys that differ.
func TestCatchingUpScansOnce(t *testing.T) {
	tier.SkipRace(t, "it only counts")
	const keys, partitions = 24_000, 2
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, worldOptions{nodes: 2, n: 2, partitions: partitions, idle: true})
		for i := range keys {
			w.writeAll(w.key(i), "v")
		}
		catchUp := func(missed, from int, old bool) (scanned, bytes int) {
			for i := range missed {
				w.nodes[1].store.write(w.key(i*keys/missed), "w", true, false)
			}
			for _, n := range w.nodes {
				n.store.scanned = 0
				n.old.Store(old)
			}
			x, err := w.once(from, 1-from)
			if err != nil || w.difference() != "" || x.moved.Received != int64(missed) {
				t.Fatalf("%d missed: %v, %s, %+v", missed, err, w.difference(), x.moved)
			}
			for _, c := range w.takeCalls() {
				if c.endpoint == EndpointDiff && old {
					t.Error("an older peer was asked for differences")
				}
				if c.endpoint == EndpointDiff && c.in > 40*missed+c.out/50+100 {
					t.Errorf("%d missed: an answer of %d bytes to %d", missed, c.in, c.out)
				}
				if c.endpoint == EndpointDiff || c.endpoint == EndpointKeys {
					bytes += c.out + c.in
				}
			}
			return max(w.nodes[0].store.scanned, w.nodes[1].store.scanned), bytes
		}
		for _, missed := range []int{2, 24, 200, 4000} {
			oldScanned, oldBytes := catchUp(missed, 0, true)
			for from := range 2 {
				scanned, bytes := catchUp(missed, from, false)
				t.Logf("%d missed: %d records read and %d bytes; by lists %d and %d", missed, scanned, bytes, oldScanned, oldBytes)
				if scanned > keys || 2*bytes > oldBytes {
					t.Errorf("%d missed: %d of %d records read, and %d bytes where lists take %d", missed, scanned, keys, bytes, oldBytes)
				}
			}
		}
	})
}

// slowScans makes a peer's answers end early, also before it has met a difference.
type slowScans struct {
	*memStore
	pause time.Duration
}

func (s slowScans) Scan(ctx context.Context, r replica.Range, budget int) ([]replica.KeyEntry, replica.Cursor, bool, error) {
	time.Sleep(s.pause)
	return s.memStore.Scan(ctx, r, budget)
}

// Ranges are split by the asking node when it has many keys, and by the peer when it has many others or is slow.
func TestLongRangesAreDiffedInParts(t *testing.T) {
	tier.SkipRace(t, "it only counts")
	for seed, shares := range [][3]int{{30, 1, 1}, {1, 10, 1}, {1, 1, 10}, {1, 1, 1}} { // on both nodes, on the first, on the second
		synctest.Test(t, func(t *testing.T) {
			const keys = 2 * maxPrints
			w, r := newWorld(t, worldOptions{nodes: 2, n: 2, partitions: 1 + seed/3, idle: true}), rand.New(rand.NewPCG(uint64(seed), 1))
			w.nodes[1].s.deps.Local = slowScans{w.nodes[1].store, time.Duration(1-seed%2) * answerWithin / 3}
			var want Moved
			for i := range keys {
				switch n := r.IntN(shares[0] + shares[1] + shares[2]); {
				case n < shares[0]:
					w.writeAll(w.key(i), "v")
				case n < shares[0]+shares[1]:
					w.nodes[0].store.write(w.key(i), "v", true, false)
					want.Sent++
				default:
					w.nodes[1].store.write(w.key(i), "v", true, false)
					want.Received++
				}
			}
			x, err := w.once(0, 1)
			if m := x.moved; err != nil || w.difference() != "" || m.Sent != want.Sent || m.Received != want.Received || m.Compared > keys {
				t.Errorf("%v: %v, %s, %+v, want %+v", shares, err, w.difference(), m, want)
			}
		})
	}
}

func FuzzDiffMessages(f *testing.F) {
	at := replica.Cursor{Bucket: "b", Key: "k"}
	request := diffRequest{epoch: 3, probes: []probe{{replica.Range{Partition: 2, Leaves: replica.LeafSet{5}, Until: at}, []uint64{1, 2}}}}
	reply := diffReply{others: testKeysReply(), held: bitmap{2}, stopped: at}
	f.Add(request.encode())
	f.Add(reply.encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		if m, err := decodeDiffRequest(b); err == nil {
			if again, err := decodeDiffRequest(m.encode()); err != nil || !reflect.DeepEqual(again, m) || m.prints() > maxPrints {
				t.Fatal("request")
			}
		}
		if m, err := decodeDiffReply(b); err == nil {
			if again, err := decodeDiffReply(m.encode()); err != nil || !reflect.DeepEqual(again.others, m.others) || again.stopped != m.stopped {
				t.Fatal("reply")
			}
		}
	})
}
