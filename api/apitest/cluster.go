package apitest

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/api/admin"
	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/ring"
)

// Cluster is a fake admin.Cluster.
type Cluster struct {
	NotReady  error
	Refuses   []string
	Current   *ring.Ring
	Next      *ring.Ring // of a newer epoch, if one lives
	OtherHTTP string     // where Other answers clients
	AllAlive  bool       // also Third

	mu     sync.Mutex
	epochs *ring.Epochs
	from   [2]*ring.Ring // the rings in epochs
}

// Ready returns NotReady.
func (c *Cluster) Ready() error { return c.NotReady }

// Degraded returns Refuses.
func (c *Cluster) Degraded() []string { return c.Refuses }

// Ring returns Current.
func (c *Cluster) Ring() *ring.Ring { return c.Current }

// Epochs returns Current and Next.
func (c *Cluster) Epochs() *ring.Epochs {
	if c.Current == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if now := [2]*ring.Ring{c.Current, c.Next}; now != c.from {
		rings := []*ring.Ring{c.Current}
		if c.Next != nil {
			rings = append(rings, c.Next)
		}
		var err error
		if c.epochs, err = ring.NewEpochs(rings, 1, nil); err != nil {
			panic(err)
		}
		c.from = now
	}
	return c.epochs
}

// Alive is false for Third, unless AllAlive is set.
func (c *Cluster) Alive(id ring.NodeID) bool { return id != Third || c.AllAlive }

// Name returns n1, n2 or n3.
func (c *Cluster) Name(id ring.NodeID) string {
	return map[ring.NodeID]string{Self: "n1", Other: "n2", Third: "n3"}[id]
}

// Members returns the three members, or those of Current if it has regions.
func (c *Cluster) Members() (out []admin.Member) {
	if c.Current != nil && c.Current.Layout().HasRegions() {
		for _, m := range c.Current.Members() {
			out = append(out, admin.Member{ID: m.ID, Name: m.Name, Region: m.Region, Weight: 1, State: "member", Alive: c.Alive(m.ID)})
		}
		return out
	}
	return []admin.Member{
		{ID: Self, Name: "n1", HTTP: "h1:8000", RPC: "h1:8100", Gossip: "h1:8200", Zone: "a", Weight: 1, State: "member", Alive: true, Epoch: 1},
		{ID: Other, Name: "n2", HTTP: c.OtherHTTP, Weight: 1, State: "member", Alive: true, Epoch: 1},
		{ID: Third, Name: "n3", Weight: 1, State: "member"},
	}
}

func newRing(t testing.TB) *ring.Ring {
	t.Helper()
	l := ring.Layout{Epoch: 1, Cluster: "test", ClusterID: [16]byte{9}, Partitions: 16, N: 3}
	for i, id := range []ring.NodeID{Self, Other, Third} {
		l.Members = append(l.Members, ring.Member{ID: id, Name: "n" + string(rune('1'+i)), Weight: 1})
	}
	r, err := ring.New(l, 3)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// InRegions returns a ring with n=3, of the regions r1, r2, … with so many members each. The members are n1, n2, …, and Self is n1.
func InRegions(t testing.TB, sizes ...int) *ring.Ring {
	t.Helper()
	l := ring.Layout{Epoch: 1, Cluster: "test", ClusterID: [16]byte{9}, Partitions: 16, N: 3}
	for i, size := range sizes {
		for range size {
			k := len(l.Members) + 1
			l.Members = append(l.Members, ring.Member{ID: ring.NodeID{byte(k)}, Name: fmt.Sprint("n", k), Weight: 1, Region: fmt.Sprint("r", i+1)})
		}
	}
	r, err := ring.New(l, 3)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// Healing is a fake admin.Healing, with a repair that runs.
type Healing struct {
	NoHints  bool
	Lags     []admin.RegionLag
	Returned []ring.NodeID // nodes that have come back and lack writes
}

// Handoff returns hints for Other, unless NoHints is set.
func (h *Healing) Handoff() []admin.Handoff {
	if h.NoHints {
		return nil
	}
	return []admin.Handoff{{Target: Other, Hints: 3, Bytes: 300, Age: 5 * time.Second, Dropped: []int{7}}}
}

// Behind returns Returned.
func (h *Healing) Behind() []ring.NodeID { return h.Returned }

// RegionLags returns Lags.
func (h *Healing) RegionLags() []admin.RegionLag { return h.Lags }

// Digests returns the digest of one partition.
func (*Healing) Digests() (map[int][16]byte, bool) { return map[int][16]byte{5: {0xab}}, true }

// Repair returns a repair that waits for Other.
func (*Healing) Repair() admin.Repair {
	return admin.Repair{State: "running", Done: 2, Total: 8, Waiting: []ring.NodeID{Other}}
}

// StartRepair refuses the repair of one partition.
func (*Healing) StartRepair(partition *int) error {
	if partition != nil {
		return errors.New("another repair is running")
	}
	return nil
}

// Membership is a fake admin.Membership. It refuses changes of the bucket "toomany", and of the nodes "nobody", "bad" and "lost".
type Membership struct {
	Applying func() // called by Apply, if set
	Applied  []admin.MemberChange
	Planned  admin.MemberChange // the latest
}

// Plan records the change in Planned.
func (m *Membership) Plan(_ context.Context, c admin.MemberChange) (client.Plan, error) {
	m.Planned = c
	if c.Bucket == "toomany" {
		return client.Plan{}, fmt.Errorf("%w: too few members", admin.ErrChangeConflict)
	}
	if c.Node == "nobody" {
		return client.Plan{}, fmt.Errorf("%w: no member is called nobody", admin.ErrChangeConflict)
	}
	return client.Plan{Epoch: 2, Moved: 10, Slots: 30, AtRisk: []int{3}, Nodes: []client.PlanShare{{ID: Other.String(), Name: "other", Before: 4, After: 0, Loses: 4}}}, nil
}

// Apply records the change in Applied.
func (m *Membership) Apply(_ context.Context, c admin.MemberChange) (uint64, error) {
	if m.Applying != nil {
		m.Applying()
	}
	if c.Bucket == "toomany" {
		return 0, fmt.Errorf("%w: too few members", admin.ErrChangeConflict)
	}
	switch c.Node {
	case "nobody":
		return 0, fmt.Errorf("%w: no member is called nobody", admin.ErrChangeConflict)
	case "bad":
		return 0, fmt.Errorf("%w: Weight", admin.ErrChangeInvalid)
	case "lost":
		return 0, fmt.Errorf("no majority answers")
	}
	m.Applied = append(m.Applied, c)
	return 2, nil
}

// Transfers returns a change that waits for Other.
func (m *Membership) Transfers() admin.Transfers {
	return admin.Transfers{Epoch: 2, Live: []uint64{1, 2}, Settled: 1, Waiting: []string{"other"}, From: []ring.NodeID{Other}, ToFill: 5}
}
