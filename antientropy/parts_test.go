package antientropy

import (
	"strings"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/proof/poll"

	"github.com/dunlindb/dunlin/vclock"
)

// Clients write a key through three nodes at once. Each value fits into a message, and all of them together do not. A member that
// gains the partition is filled all the same.
func TestSiblingsThatAreTooLargeTogetherFillAMember(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newChange(t, 50, Options{MaxObject: 1 << 20})
		k := c.keyIn(c.moved[0])
		for i := range 3 {
			c.write(k, i, strings.Repeat(string(rune('a'+i)), 700_000))
		}
		c.adopt(c.joiner, c.moved)
		c.know(2, c.both(), 0, 1, 2, 3, 4)
		c.start()
		poll.Eventually(c.t, 10*time.Minute, "whole", func() bool { _, left := c.joiner.s.Unfilled(); return len(left) == 0 })
		if got, err := c.joiner.store.Get(k); err != nil || len(got.Object.Siblings) != 3 {
			t.Errorf("%d siblings, %v", len(got.Object.Siblings), err)
		}
	})
}

// Nothing of an object is stored before all of it is there: what the first part covers may still be on its way. So neither a
// lost message nor a write between two parts takes a value away.
func TestPartsAreStoredTogether(t *testing.T) {
	for name, between := range map[string]func(w *world, k replica.Key) fault{
		"a message is lost": func(*world, replica.Key) fault { return fault{Lost: true} },
		"the object changes": func(w *world, k replica.Key) fault {
			w.nodes[1].store.write(k, "newer", true, false)
			return fault{}
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				w := newWorld(t, worldOptions{nodes: 2, partitions: 1, n: 2, idle: true, opt: Options{MaxObject: 1 << 20}})
				k := w.key(1)
				for i := range 3 {
					w.nodes[1].store.write(k, strings.Repeat(string(rune('a'+i)), 700_000), false, false)
				}
				w.nodes[0].store.write(k, "own", false, false)
				parts := 0
				w.setFault(func(_, _ int, endpoint string) fault {
					if endpoint == EndpointPart {
						if parts++; parts == 2 {
							return between(w, k)
						}
					}
					return fault{}
				})
				_, _ = w.once(0, 1)
				if got, _ := w.nodes[0].store.Get(k); parts < 2 || len(got.Object.Siblings) != 1 || len(got.Object.Context) != 1 {
					t.Fatalf("after %d parts: %d siblings", parts, len(got.Object.Siblings))
				}
				w.setFault(nil)
				for range 2 {
					if _, err := w.once(0, 1); err != nil {
						t.Fatal(err)
					}
					if _, err := w.once(1, 0); err != nil {
						t.Fatal(err)
					}
				}
				if d := w.difference(); d != "" {
					t.Fatal(d)
				}
			})
		})
	}
}

// The other node runs an earlier release: it says that the object is too large, and does not know parts.
func TestALargeObjectOfAnEarlierReleaseIsLeft(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t, worldOptions{nodes: 2, partitions: 1, n: 2, idle: true, opt: Options{MaxObject: 1 << 20}})
		w.nodes[1].store.write(w.key(1), strings.Repeat("x", 2<<20), true, false)
		w.nodes[1].store.write(w.key(2), "v", true, false)
		w.setFault(func(_, _ int, endpoint string) fault { return fault{Lost: endpoint == EndpointPart} })
		if x, err := w.once(0, 1); err != nil || x.moved.Left != 1 || x.moved.Received != 1 {
			t.Fatalf("%+v %v", x.moved, err)
		}
	})
}

func TestPartMessages(t *testing.T) {
	m := partRequest{7, replica.Cursor{Bucket: "b", Key: "k"}, 3}
	if got, err := decodePartRequest(m.encode()); err != nil || got != m {
		t.Errorf("%+v, %v", got, err)
	}
	r := partReply{found: found{state: foundObject, round: 4, object: vclock.Object{}}, digest: vclock.Digest{1}, total: 9}
	if got, err := decodePartReply(r.encode()); err != nil || got.digest != r.digest || got.total != 9 || got.round != 4 || got.state != foundObject {
		t.Errorf("%+v, %v", got, err)
	}
}
