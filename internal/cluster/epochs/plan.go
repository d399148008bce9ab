package epochs

import (
	"fmt"
	"slices"
	"strings"

	"github.com/dunlindb/dunlin/ring"
)

// Planner computes the layout that a request makes, from the view of one node.
type Planner struct {
	Self ring.NodeID
	Name string
	// Alive reports whether a node answers now.
	Alive func(ring.NodeID) bool
	// Votes reports whether a node is known to be able to vote on the keys of strong buckets.
	Votes func(ring.NodeID) bool
	// Regions reports whether a node is known to read layouts with regions.
	Regions func(ring.NodeID) bool
	// Newcomer returns the live node with the given name, or nil. An error says why the name is ambiguous.
	Newcomer func(name string) (*Newcomer, error)
	// Lineage is the id that a forced removal gets. It must be random.
	Lineage [16]byte
	// Full lists the members that lack room for the change under way.
	Full []ring.NodeID
}

// Next returns the layout that follows the live ones, which are given oldest first. Errors wrap ErrRequest or ring.ErrInvalid.
func (p Planner) Next(req Request, live []ring.Layout) (ring.Layout, error) {
	newest := live[len(live)-1]
	switch req.Action {
	case ActionCancel:
		return p.cancel(newest, live)
	case ActionJoin:
		return p.join(req, live)
	case ActionBucket:
		return p.bucket(req, live)
	case ActionAddRegion, ActionDropRegion:
		return changeRegion(req, newest)
	case ActionRemove:
		if req.Force {
			return p.Force(strings.Split(req.Node, ","), live)
		}
		return p.remove(strings.Split(req.Node, ","), live)
	}
	m, err := named(live, req.Node, req.Action == ActionReplace)
	if err != nil {
		if req.Action == ActionReplace {
			err = fmt.Errorf("%w. If the member was removed already, its new node joins by itself: see dunlin status --watch", err)
		}
		return ring.Layout{}, err
	}
	switch req.Action {
	case ActionLeave:
		if !p.Alive(m.ID) {
			return ring.Layout{}, Refuse("%s does not answer, so it cannot hand over what it holds: start it, or remove it if it is lost for good", m.Name)
		}
		return without(live[len(live)-1:], ring.Change{Leave: []ring.NodeID{m.ID}})
	case ActionReplace:
		next, err := p.replace(m, req.With, live)
		if _, joins := Find([]ring.Layout{next}, req.With); err == nil && joins && len(live) > 1 {
			next = rebase(live, next) // the others may lack room for any of the lost member's partitions
		}
		return next, err
	case ActionUpdate:
		if req.Weight != 0 {
			m.Weight = req.Weight
		}
		if req.Zone != nil {
			m.Zone = *req.Zone
		}
		return newest.Next(ring.Change{Update: []ring.Member{m}})
	}
	return ring.Layout{}, Refuse("unknown action %q", req.Action)
}

// named finds a member of the newest layout by name or id. With lost it also finds one that leaves, which may be lost, too.
func named(live []ring.Layout, node string, lost bool) (ring.Member, error) {
	newest := live[len(live)-1]
	m, known := Find(live[len(live)-1:], node)
	if !known {
		m, known = Find(live, node)
		if known = known && !newest.IsRemoved(m.ID); known && !lost {
			return m, Refuse("%s is leaving already, and has not handed over all that it holds: keep it running, and see dunlin status --watch", m.Name)
		}
	}
	if !known {
		return m, Refuse("no member is called %q; the members are %s", node, strings.Join(memberNames(newest), ", "))
	}
	return m, nil
}

// remove gives up members in one change, so that no data moves to one of them.
func (p Planner) remove(names []string, live []ring.Layout) (ring.Layout, error) {
	var lost []ring.NodeID
	for _, name := range names {
		m, err := named(live, name, true)
		switch {
		case err != nil:
			return ring.Layout{}, err
		case p.Alive(m.ID):
			return ring.Layout{}, Refuse("%s answers: stop it first, or let it leave", m.Name)
		case slices.Contains(lost, m.ID):
			return ring.Layout{}, Refuse("%s is named twice", m.Name)
		}
		lost = append(lost, m.ID)
	}
	next, err := without(live, ring.Change{Remove: lost})
	if err == nil && losesOnlyArrivals(live, lost) { // the old members may be full
		next = rebase(live, next)
	}
	return next, err
}

// cancel returns to the oldest live layout. A leaving member cannot cancel its own leave. It may have missed the end of the
// leave, and the others may have reaped keys since, which its copy would bring back.
func (p Planner) cancel(newest ring.Layout, live []ring.Layout) (ring.Layout, error) {
	if len(live) == 1 {
		return ring.Layout{}, Refuse("no change is under way")
	}
	if _, stays := newest.Member(p.Self); !stays {
		return ring.Layout{}, Refuse("%s leaves the cluster, and may not have heard yet that it has left: ask one of %s", p.Name, Names(newest))
	}
	for _, m := range live[0].Members {
		if newest.IsRemoved(m.ID) {
			return ring.Layout{}, Refuse("%s was a member before the change and has been removed, so the change cannot be taken back: it ends when every member that it waits for has answered, or is removed", m.Name)
		}
	}
	back, err := newest.Back(live[0])
	if err != nil {
		return ring.Layout{}, err
	}
	same := back
	same.Epoch = newest.Epoch
	if same.Hash() == newest.Hash() {
		if len(live) == 2 && len(newest.Strong) > len(live[0].Strong) {
			return ring.Layout{}, Refuse("epoch %d makes a bucket strong, which cannot be taken back", newest.Epoch)
		}
		return ring.Layout{}, Refuse("epoch %d takes the change back already", newest.Epoch)
	}
	return back, nil
}

// bucket gives a bucket another number of replicas, or makes it strong, or both.
func (p Planner) bucket(req Request, live []ring.Layout) (ring.Layout, error) {
	newest := live[len(live)-1]
	change := ring.Change{BucketN: map[string]int{req.Bucket: req.N}}
	if req.Strong && !slices.Contains(newest.Strong, req.Bucket) {
		if err := p.mayBecomeStrong(live); err != nil {
			return ring.Layout{}, err
		}
		change.Strong = []string{req.Bucket}
	}
	known := slices.ContainsFunc(newest.Buckets, func(b ring.BucketN) bool { return b.Bucket == req.Bucket })
	if err := checkBucketN(newest, req.N); err != nil && req.N != newest.NFor(req.Bucket) {
		return ring.Layout{}, err
	}
	if !known && len(newest.Buckets) == ring.MaxBucketN && req.N != 0 && req.N != newest.N {
		return ring.Layout{}, Refuse("%d buckets have an n of their own already, which is the most", ring.MaxBucketN)
	}
	return newest.Next(change)
}

func (p Planner) join(req Request, live []ring.Layout) (ring.Layout, error) {
	newest := live[len(live)-1]
	m := ring.Member{Name: req.Node, Weight: max(req.Weight, 1), Region: req.Region}
	if regions := newest.MemberRegions(); req.Region == "" && !slices.Contains(regions, ring.DefaultRegion) {
		return ring.Layout{}, Refuse("the region of the new node is missing; the members are in %s", strings.Join(regions, ", "))
	}
	m.ID[0] = 1 // stands for the id that the node will have
	if req.Zone != nil {
		m.Zone = *req.Zone
	}
	return p.Admit(live, ring.Change{Join: []ring.Member{m}})
}

// Force returns the layout of a forced removal of members, given by name or id. Members that were leaving stay.
func (p Planner) Force(names []string, live []ring.Layout) (ring.Layout, error) {
	newest := live[len(live)-1]
	var lost []ring.NodeID
	for _, name := range names {
		m, known := Find(live, name)
		switch {
		case !known:
			return ring.Layout{}, Refuse("no member is called %q; the members are %s", name, strings.Join(memberNames(newest), ", "))
		case p.Alive(m.ID):
			return ring.Layout{}, Refuse("%s answers: stop it, or do not name it; a forced removal is only for members that are lost for good", m.Name)
		case slices.Contains(lost, m.ID):
			return ring.Layout{}, Refuse("%s is named twice", m.Name)
		}
		lost = append(lost, m.ID)
	}
	var leaving []ring.Member
	for _, id := range (State{Layouts: live}).WaitedFor() {
		m, _ := Find(live, id.String())
		switch _, stays := newest.Member(id); {
		case slices.Contains(lost, id):
		case !p.Alive(id):
			return ring.Layout{}, Refuse("%s does not answer either: start it, or name it too if it is lost for good. Every remaining member must take part in a forced removal", m.Name)
		case !stays: // outside the layout it would make no promise, and might go on with the lost side
			leaving = append(leaving, m)
		}
	}
	return without(live, ring.Change{Remove: lost, Join: leaving, Lineage: p.Lineage})
}

// MayPropose returns nil if next may be proposed now. Otherwise the error wraps ErrUnderWay or ErrTooMany.
//
// With two ordinary changes at once, members would disagree on which epoch holds everything, and a new member might read by
// an epoch that others no longer write to. Removals and cancellations cannot wait, because the change that is under way may
// be waiting for a lost member. The caller also lets a join pass for which Planner.IsRelief holds.
func (s State) MayPropose(next ring.Layout) error {
	newest := s.Newest()
	removal := len(next.Removed) > len(newest.Removed) && !slices.ContainsFunc(next.Members, func(m ring.Member) bool {
		_, known := newest.Member(m.ID)
		return !known
	})
	back, err := newest.Back(s.Layouts[0])
	cancel := err == nil && back.Hash() == next.Hash()
	switch {
	case len(s.Layouts) > 1 && !removal && !cancel:
		return ErrUnderWay
	case len(s.Layouts) >= MaxLive:
		return fmt.Errorf("%w (epochs %d to %d)", ErrTooMany, s.Layouts[0].Epoch, newest.Epoch)
	}
	return nil
}

// Outdated reports whether next, an encoded layout that was proposed to follow l, removes a member that answers or adds a
// node that does not. That happens when a proposal found no majority at first. The removal could lose acknowledged writes, and
// the join would block all later changes.
func Outdated(l ring.Layout, next []byte, alive func(ring.NodeID) bool) bool {
	n, err := ring.DecodeLayout(next)
	return err == nil && (slices.ContainsFunc(n.Removed, func(id ring.NodeID) bool { return !l.IsRemoved(id) && alive(id) }) ||
		slices.ContainsFunc(n.Members, func(m ring.Member) bool { _, known := l.Member(m.ID); return !known && !alive(m.ID) }))
}

// Find returns the member with the given name or id. It searches the newest of the layouts first.
func Find(layouts []ring.Layout, node string) (ring.Member, bool) {
	for _, l := range slices.Backward(layouts) {
		for _, m := range l.Members {
			if m.Name == node || m.ID.String() == node {
				return m, true
			}
		}
	}
	return ring.Member{}, false
}

// Names lists the members of a layout for a message, in alphabetical order.
func Names(l ring.Layout) string {
	names := memberNames(l)
	slices.Sort(names)
	return strings.Join(names, ", ")
}

func memberNames(l ring.Layout) []string {
	out := make([]string, len(l.Members))
	for i, m := range l.Members {
		out[i] = m.Name
	}
	return out
}
