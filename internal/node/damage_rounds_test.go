package node

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/coordinator"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/internal/proof/tier"
	"github.com/dunlindb/dunlin/internal/wire"
	"github.com/dunlindb/dunlin/ring"
)

// A read repair is held up while its key is deleted and removed for good. Its target is killed, and one byte of the frame that entered the
// round is damaged. The repair arrives as soon as the target listens again. All other members are alive, and know the round.
func TestALateRepairMeetsNoLostRound(t *testing.T) {
	tier.Heavy(t)
	for _, damaged := range []bool{false, true} {
		t.Run(fmt.Sprint("damaged ", damaged), func(t *testing.T) {
			var nodes []*Node
			cfg := settings(t, 3)
			for i := range cfg {
				cfg[i].Partitions = 8
				nodes = append(nodes, start(t, cfg[i]))
			}
			ready(t, nodes...)
			put(t, nodes[0], 1, "was deleted")
			k, target := keyOf(nodes[0], 1), nodes[2].self()
			repair := repairOf(t, nodes[0], 1)
			removeKey(t, nodes, 1)
			put(t, nodes[0], 2, "a later frame")

			image := duplicate(t, cfg[2].Data) // as kill -9 leaves it
			if err := nodes[2].Stop(); err != nil {
				t.Fatal(err)
			}
			if damaged {
				if err := damage(image, []byte("DLRD")); err != nil { // the magic of a round
					t.Fatal(err)
				}
			}
			cfg[2].Data = image
			nodes[2] = start(t, cfg[2])
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			for { // only to find the moment at which the target listens
				if _, err := nodes[0].transport.Call(ctx, target, coordinator.EndpointPing, nil); err == nil || ctx.Err() != nil {
					break
				}
				<-time.After(time.Millisecond)
			}
			_, err := nodes[0].transport.Call(ctx, target, coordinator.EndpointMerge, repair)
			t.Log("the repair:", err)
			ready(t, nodes...)
			poll.Eventually(t, time.Minute, "the partition is whole", func() error {
				if mark, _ := nodes[2].store.Marks(k.Partition); mark != 0 || nodes[2].store.MayHaveLostRounds() {
					return fmt.Errorf("mark %v", mark)
				}
				return nil
			})
			if status, b := do(t, "GET", fmt.Sprintf("http://%s/kv/b/k1?r=3&sloppy=false", nodes[0].Addr()), nil); status != 404 {
				t.Errorf("GET: %d %s", status, b)
			}
		})
	}
}

// repairOf is the message with which a node would repair another copy of a key now.
func repairOf(t *testing.T, n *Node, i int) []byte {
	t.Helper()
	k := keyOf(n, i)
	got, err := n.store.Get(k)
	if err != nil || !got.Found {
		t.Fatal(got.Found, err)
	}
	var receiver ring.NodeID
	e := wire.NewEncoder()
	defer e.Free()
	e.Array(8)
	e.Uint(1) // the version of the message
	e.Uint(n.cluster.Ring().Epoch())
	e.String(k.Bucket)
	e.String(k.Key)
	e.Bool(false)
	e.Uint(got.Round)
	e.Raw(receiver[:])
	got.Record.Object.Encode(e)
	return e.Copy()
}

// As TestALateRepairMeetsNoLostRound, but the target meets only half of the members. One that knows the round answers all the time.
func TestLostRoundsAreAskedOfAMinority(t *testing.T) {
	tier.Heavy(t)
	t.Parallel()
	var nodes []*Node
	cfg := settings(t, 4)
	for i := range cfg {
		cfg[i].Partitions, cfg[i].N = 8, 4
		nodes = append(nodes, start(t, cfg[i]))
	}
	ready(t, nodes...)
	if status, b := do(t, "PUT", fmt.Sprintf("http://%s/kv/b/k1?w=4", nodes[0].Addr()), []byte("was deleted")); status != 204 {
		t.Fatal(status, string(b))
	}
	k, target := keyOf(nodes[0], 1), nodes[2].self()
	repair := repairOf(t, nodes[0], 1)
	if status, b := do(t, "DELETE", fmt.Sprintf("http://%s/kv/b/k1?w=4", nodes[0].Addr()), nil); status != 204 {
		t.Fatal(status, string(b))
	}
	reap(t, nodes, k)
	if status, b := do(t, "PUT", fmt.Sprintf("http://%s/kv/b/k2?w=4", nodes[0].Addr()), []byte("a later frame")); status != 204 {
		t.Fatal(status, string(b))
	}
	image := duplicate(t, cfg[2].Data)
	for _, n := range nodes[1:] {
		if err := n.Stop(); err != nil {
			t.Fatal(err)
		}
	}
	if err := damage(image, []byte("DLRD")); err != nil {
		t.Fatal(err)
	}
	cfg[2].Data = image
	n := start(t, cfg[2])
	ready(t, n)
	t.Log("ready in round", n.store.Round(k.Partition), "and the member that answers is in", nodes[0].store.Round(k.Partition))
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	_, err := nodes[0].transport.Call(ctx, target, coordinator.EndpointMerge, repair)
	t.Log("the repair:", err)
	if got, err := n.store.Get(k); err != nil || got.Found {
		t.Errorf("the deleted value is back: %v %v", got.Found, err)
	}
}
