// Package undelivered finds the members that hold hints with live values in a range of keys, and waits briefly for their delivery.
//
// A listing shows only what primaries hold. So the DELETE of a range asks this package first, and lists afterwards.
// The package must not know HTTP, how hints are stored or delivered, or what the caller does with the range.
//
// Invariant: a member that Await does not name has answered, during the call, that it holds no hint with a live value in the range.
//
// Goroutines: one for each question to a member. Await waits for them.
package undelivered

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/ring"
)

const (
	askLimit = 2 * time.Second        // for one answer of a member
	askPause = 200 * time.Millisecond // between two questions to a member
	// restAfterVainWait is how long a range with After does not wait, after a wait has ended without the delivery.
	restAfterVainWait = time.Minute
)

// Deps are what a Finder needs of its node. All are required.
type Deps struct {
	Self   ring.NodeID
	Epochs func() *ring.Epochs // nil while this node has no layout
	// Up reports whether another member seems to answer.
	Up   func(*ring.Epochs, ring.NodeID) bool
	Call func(ctx context.Context, to ring.NodeID, endpoint string, body []byte) ([]byte, error)
	// Own returns the targets for which this node may hold a hint with a live value in the range.
	Own func(context.Context, replica.KeyRange) ([]ring.NodeID, error)
}

// Finder asks the members about their hints, and answers their questions. It is safe for concurrent use.
type Finder struct {
	deps Deps

	mu        sync.Mutex
	restUntil time.Time
}

// New returns a Finder. It starts nothing.
func New(d Deps) *Finder { return &Finder{deps: d} }

// Result says where writes of a range may be, apart from the primaries that answer. The zero value means: nowhere.
type Result struct {
	// Missing are the members that gave no answer, do not know the question, or still hold hints.
	Missing []ring.NodeID
	// Silent is set if some member gave no answer, or if this node knows no members.
	Silent bool
}

// state is what is known of one member.
type state uint8

const (
	silent  state = iota // it seems down, or has not answered
	older                // its program does not know the question
	holding              // it holds hints
	cleared              // it holds none
)

// member is the latest answer of one member.
type member struct {
	id      ring.NodeID
	state   state
	targets []ring.NodeID // of its hints
}

// Await asks all members, and asks again while hints of the range can be delivered. It returns at the latest when ctx ends.
// It waits neither for a silent member, nor for the hints that such a member is to get.
func (f *Finder) Await(ctx context.Context, r replica.KeyRange) Result {
	e := f.deps.Epochs()
	if e == nil {
		return Result{Silent: true}
	}
	var members []member
	for _, m := range e.Members() {
		if !e.Removed(m.ID) {
			members = append(members, member{id: m.ID})
		}
	}
	for {
		var asking sync.WaitGroup
		for i := range members {
			if m := &members[i]; m.state == silent || m.state == holding {
				asking.Go(func() { f.ask(ctx, e, m, r) })
			}
		}
		asking.Wait()
		if !deliverable(members) || r.After != "" && f.resting() {
			return resultOf(members)
		}
		select {
		case <-time.After(askPause):
		case <-ctx.Done():
			f.rest()
			return resultOf(members)
		}
	}
}

// ask puts the question to one member, and updates m.
func (f *Finder) ask(ctx context.Context, e *ring.Epochs, m *member, r replica.KeyRange) {
	if m.id != f.deps.Self && !f.deps.Up(e, m.id) {
		m.state = silent
		return
	}
	targets, err := f.targetsAt(ctx, m.id, r)
	deadline, bounded := ctx.Deadline() // a call may report the deadline before ctx does
	switch {
	case err == nil && len(targets) == 0:
		m.state = cleared
	case err == nil:
		m.state, m.targets = holding, targets
	case peer.Older(err):
		m.state = older
	case ctx.Err() == nil && (!bounded || time.Now().Before(deadline)): // at the end of the wait, the previous answer stands
		m.state = silent
	}
}

func (f *Finder) targetsAt(ctx context.Context, id ring.NodeID, r replica.KeyRange) ([]ring.NodeID, error) {
	ctx, cancel := context.WithTimeout(ctx, askLimit)
	defer cancel()
	if id == f.deps.Self {
		return f.deps.Own(ctx, r)
	}
	b, err := f.deps.Call(ctx, id, Endpoint, encodeQuestion(r))
	if err != nil {
		return nil, err
	}
	return decodeAnswer(b)
}

// deliverable reports whether a member holds hints for a target that is not silent. The hints of a target that is no member have
// moved, and go to the primaries of their keys.
func deliverable(members []member) bool {
	mayReceive := func(target ring.NodeID) bool {
		return !slices.ContainsFunc(members, func(m member) bool { return m.id == target && m.state == silent })
	}
	return slices.ContainsFunc(members, func(m member) bool { return m.state == holding && slices.ContainsFunc(m.targets, mayReceive) })
}

func resultOf(members []member) (res Result) {
	for _, m := range members {
		if m.state != cleared {
			res.Missing = append(res.Missing, m.id)
		}
		res.Silent = res.Silent || m.state == silent
	}
	return res
}

// rest notes a wait that was in vain. The requests that continue a large range would otherwise all wait for the same hints.
func (f *Finder) rest() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.restUntil = time.Now().Add(restAfterVainWait)
}

func (f *Finder) resting() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return time.Now().Before(f.restUntil)
}

// Down returns the members that seem down now. It sends nothing.
func (f *Finder) Down() (down []ring.NodeID) {
	e := f.deps.Epochs()
	if e == nil {
		return nil
	}
	for _, m := range e.Members() {
		if m.ID != f.deps.Self && !e.Removed(m.ID) && !f.deps.Up(e, m.ID) {
			down = append(down, m.ID)
		}
	}
	return down
}

// Serve is the handler of Endpoint.
func (f *Finder) Serve(ctx context.Context, _ ring.NodeID, body []byte) ([]byte, error) {
	r, err := decodeQuestion(body)
	if err != nil {
		return nil, err
	}
	targets, err := f.deps.Own(ctx, r)
	if err != nil {
		return nil, err
	}
	return encodeAnswer(targets), nil
}
