package coordinator

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/dunlindb/dunlin/internal/model/quorum"
	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/ring"
)

// bucketRing is the ring of an epoch in which keys of the world's bucket have n replicas.
func (w *world) bucketRing(epoch uint64, n int) *ring.Ring {
	l := w.ring.Layout()
	l.Epoch, l.Buckets = epoch, []ring.BucketN{{Bucket: "b", N: n}}
	r, err := ring.New(l, 3)
	if err != nil {
		w.t.Fatal(err)
	}
	return r
}

// While a bucket's n goes from one number to another, a quorum is one of either, and so is all. A request that this node
// forwards keeps its words.
func TestQuorumsWhileABucketsNChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, ns := range [][2]int{{3, 5}, {5, 3}, {3, 2}, {5, 2}} {
			w := newWorld(t, 6)
			was, is := w.bucketRing(2, ns[0]), w.bucketRing(3, ns[1])
			if ns[0] == 3 {
				was = w.ringOf(2, 0, 1, 2, 3, 4, 5) // the bucket has no partitions of its own yet
			}
			e := w.live(2, was, is)
			w.know(e)
			p := e.Partition("b", "k")
			walk := is.Walk(p)
			node := func(i int) *testNode { return w.nodes[walk[i][0]-1] }
			many := max(ns[0], ns[1])
			for _, tc := range []struct {
				w, failed int // how many of the primaries fail, the last ones of the walk
				ok        bool
			}{
				{quorum.Majority, 0, true}, {quorum.All, 0, true}, {quorum.All, 1, false},
				{quorum.Majority, many - many/2 - 1, true}, {quorum.Majority, many - many/2, false},
			} {
				lost := map[int]bool{}
				for i := many - tc.failed; i < many; i++ {
					lost[node(i).index] = true
				}
				w.setFault(func(_, to int, endpoint string) *fault {
					if lost[to] && endpoint == EndpointMerge {
						return &fault{Lost: true}
					}
					return nil
				})
				for _, from := range []*testNode{node(0), node(5)} { // the coordinator, and one that forwards
					_, err := w.put(from, PutRequest{Key: "k", Write: value("v"), W: tc.w, DW: quorum.AsW, R: quorum.Majority})
					if (err == nil) != tc.ok {
						t.Errorf("n %v, w=%d with %d of %d failing: %v", ns, tc.w, tc.failed, many, err)
					}
				}
			}
			w.setFault(nil)
			for i, r := range []*ring.Ring{was, is} {
				by, err := e.ReadBy(r.Epoch())
				if err != nil {
					t.Fatal(err)
				}
				w.know(by)
				for word, want := range map[int]int{quorum.Majority: ns[i]/2 + 1, quorum.All: ns[i]} {
					res, err := node(0).c.Get(t.Context(), GetRequest{Bucket: "b", Key: "k", R: word})
					if err != nil || res.N != ns[i] || res.Acks < want {
						t.Errorf("n %v, read by the %d.: r=%d heard %d of %d, %v", ns, i+1, word, res.Acks, res.N, err)
					}
				}
				page, err := node(5).c.List(t.Context(), ListRequest{Bucket: "b", Limit: 10, R: quorum.All})
				if err != nil || !slices.Equal(page.Keys, []string{"k"}) {
					t.Errorf("n %v, listed by the %d.: %v, %v", ns, i+1, page, err)
				}
			}
			w.close()
		}
	})
}

// A write that was acknowledged while both lived is met by readers of either number: 200 keys, with the nodes that fail
// chosen anew for each.
func TestReadersMeetWritesWhileABucketsNChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, ns := range [][2]int{{3, 5}, {5, 2}} {
			w := newWorld(t, 6)
			e := w.live(2, w.bucketRing(2, ns[0]), w.bucketRing(3, ns[1]))
			acked := 0
			for i := range 100 {
				key := string(rune('a'+i%26)) + string(rune('a'+i/26))
				w.know(e)
				walk := e.Newest().Walk(e.Partition("b", key))
				w.setFault(func(_, to int, endpoint string) *fault {
					if endpoint == EndpointMerge && slices.Index(walk, w.nodes[to].id)%3 == i%3 {
						return &fault{Lost: true}
					}
					return nil
				})
				if _, err := w.put(w.nodes[walk[0][0]-1], PutRequest{Key: key, Write: value(key), W: quorum.Majority, DW: quorum.AsW, R: quorum.Majority}); err != nil {
					continue
				}
				acked++
				for _, r := range e.Rings() {
					by, err := e.ReadBy(r.Epoch())
					if err != nil {
						t.Fatal(err)
					}
					w.know(by)
					for _, reader := range w.nodes {
						got, err := reader.c.Get(t.Context(), GetRequest{Bucket: "b", Key: key, R: quorum.Majority})
						if err != nil || len(got.Object.Siblings) != 1 {
							t.Fatalf("n %v, read by epoch %d at %d: %+v, %v", ns, r.Epoch(), reader.index, got, err)
						}
					}
				}
			}
			if acked < 20 {
				t.Errorf("only %d writes were acknowledged", acked)
			}
			w.close()
		}
	})
}

// A bucket gets five replicas instead of three, and with them partitions of its own, after a coordinator has looked for the key's
// partition: before the write begins, or while it is under way and refused. By the earlier number, two of three would be a quorum, and three
// of five could miss the write.
func TestWriteGoesByTheNewNOfItsBucket(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, refused := range []bool{false, true} {
			for _, full := range []int{0, 2, 3} {
				w := newWorld(t, 6)
				five := w.bucketRing(2, 5)
				walk := five.Walk(five.Partition("b", "k"))
				node := func(i int) *testNode { return w.nodes[walk[i][0]-1] }
				settled := w.live(2, five)
				if refused {
					w.know(settled)
					w.know(w.first, node(0)) // and learns of the other epoch by the refusal
				} else {
					node(0).begins = func() { w.know(settled) }
				}
				for i := 5 - full; i < 5; i++ {
					node(i).full = replica.ErrFull
				}
				_, err := w.put(node(0), PutRequest{Key: "k", Write: value("v"), W: quorum.Majority})
				synctest.Wait()
				holders := 0
				for i := range 5 {
					holders += len(node(i).values("k"))
				}
				if (err == nil) != (full < 3) || holders != 5-full {
					t.Errorf("refused %v, with %d of 5 replicas full: %d hold it, %v", refused, full, holders, err)
				}
				w.close()
			}
		}
	})
}
