package cluster

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/cluster/epochs"
	"github.com/dunlindb/dunlin/internal/cluster/paxos"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/ring"
)

type answers []byte

func (a answers) Call(context.Context, ring.NodeID, string, []byte) ([]byte, error) { return a, nil }

// x joins, and adopts its first layout at the very moment at which a node answers it. That happens once in the life of a node, so the test has it happen
// again and again.
func TestANodeMayAskWhileItBecomesAMember(t *testing.T) {
	c, err := New((&world{t: t}).config("x", ""))
	if err != nil {
		t.Fatal(err)
	}
	first := ring.Layout{Cluster: "dunlin", ClusterID: [16]byte{1}, Epoch: 2, N: 3, Partitions: 64}
	for _, name := range []string{"a", "b", "x"} {
		first.Members = append(first.Members, ring.Member{ID: nodeID(name), Name: name, Weight: 1})
		c.metSince[nodeID(name)] = 1
	}
	c.Connect(answers(epochs.State{Layouts: []ring.Layout{first}}.Encode()))
	defer func() {
		if r := recover(); r != nil {
			t.Errorf("the process of x ends: %v", r)
		}
	}()
	for end := time.Now().Add(3 * time.Second); time.Now().Before(end); {
		c.mu.Lock()
		c.state, c.layout = epochs.State{}, nil
		c.mu.Unlock()
		adopted := make(chan struct{})
		go func() {
			defer close(adopted)
			c.mu.Lock()
			c.state, c.layout = epochs.State{Layouts: []ring.Layout{first}}, &first
			c.mu.Unlock()
		}()
		for range 20 {
			if _, err := c.askLive(t.Context(), nodeID("a")); err != nil {
				t.Fatal(err)
			}
		}
		<-adopted
	}
}

// One node is not kept waiting for others for long; those that keep coming are one epoch, and nobody waits for ever for the
// last.
func TestHowLongJoinsAreGathered(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		_, nodes := w.abc()
		c := nodes[0]
		ask := func(i int, after time.Duration) {
			time.Sleep(after)
			cfg := w.config(fmt.Sprint("x", i), abc)
			j := joinRequest{member: cfg.self()}
			if _, err := c.serveJoin(t.Context(), j.member.ID, j.encode()); err != nil {
				t.Fatal(err)
			}
		}
		due := func(want time.Duration) {
			t.Helper()
			if joins, got := c.gathered(); got != want || len(joins) > 0 {
				t.Errorf("%d nodes are let in, and the others wait for %v, want %v", len(joins), got, want)
			}
		}
		ask(0, 0)
		due(joinPause)
		ask(0, joinPause/2) // the same again
		due(joinPause / 2)
		ask(1, joinPause/4)
		due(joinPause)
		ask(2, joinPause*3/4)
		due(joinPause)
		ask(3, joinPause*3/4)
		due(joinWindow - joinPause*9/4)
	})
}

// A new node has been let in, and answers no calls, as if it were frozen. The members that it has asked again end as soon as
// usual when they are stopped.
func TestAMemberStopsAlthoughANewOneDoesNotAnswer(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		_, nodes := w.abc()
		d := w.startWith(w.config("d", abc), addrOf(4), func(d *Cluster) {
			w.mu.Lock()
			defer w.mu.Unlock()
			for _, c := range nodes {
				w.cut[[2]*Cluster{c, d}] = true
			}
		})
		poll.Eventually(w.t, time.Minute, "d is let in", func() bool {
			return !slices.ContainsFunc(nodes, func(c *Cluster) bool { return !c.live().Member(d.cfg.Self) })
		})
		time.Sleep(5 * time.Second) // it asks again
		for _, c := range nodes {
			began := time.Now()
			w.stop(c)
			if took := time.Since(began); took > 5*time.Second {
				t.Errorf("%s has stopped after %v", c.cfg.Name, took)
			}
		}
	})
}

// askedBy reports whether a node holds requests to join.
func (c *Cluster) askedBy(other *Cluster) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, asks := c.joins[other.cfg.Self]
	return asks
}

// A new node is stopped for good before it has become a member. The others must not make it one after that, and wait for it.
func TestAWithdrawnRequestMakesNoMember(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		_, nodes := w.abc()
		d := w.start(w.config("d", abc), addrOf(4))
		poll.Eventually(w.t, time.Minute, "d has asked", func() bool {
			return nodes[0].askedBy(d) || nodes[1].askedBy(d) || nodes[2].askedBy(d)
		})
		if d.Withdraw(t.Context()) {
			t.Error("it becomes a member")
		}
		time.Sleep(time.Minute)
		if d.Heard() != 0 || nodes[0].Heard() != 1 {
			t.Errorf("it was made a member in epoch %d", nodes[0].Heard())
		}
	})
}

// votedState calls a function before it stores a vote.
type votedState struct {
	*memState
	voted func()
}

func (s *votedState) Save(name string, data []byte) error {
	if name == keyRegister {
		s.voted()
	}
	return s.memState.Save(name, data)
}

// The request is withdrawn while the members decide on it. Then the node has to know that they count on it.
func TestAWithdrawalWaitsForTheDecision(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var joiner atomic.Pointer[Cluster]
		var once sync.Once
		member := make(chan bool, 1)
		withdraw := func() { once.Do(func() { go func() { member <- joiner.Load().Withdraw(t.Context()) }() }) }
		var nodes []*Cluster
		for i, name := range []string{"a", "b", "c"} {
			cfg := w.config(name, abc)
			cfg.State = &votedState{newState(), withdraw}
			nodes = append(nodes, w.start(cfg, addrOf(i+1)))
		}
		w.awaitReady(time.Minute, nodes...)
		w.awaitWhole(time.Minute, nodes...)
		d := w.start(w.config("d", abc), addrOf(4))
		joiner.Store(d)
		if !<-member {
			t.Error("it is told that it becomes no member")
		}
		w.awaitEpoch(time.Minute, 2, append(nodes, d)...)
	})
}

// The member that proposed to let a node join dies when another one has accepted that, and the node is stopped for good. The next change
// will take up what was accepted, so the node becomes a member first.
func TestAWithdrawalHearsOfAnUndecidedVote(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var nodes []*Cluster
		var d, proposer atomic.Pointer[Cluster]
		for i, name := range []string{"a", "b", "c"} {
			cfg := w.config(name, abc)
			cfg.State = &acceptedState{newState(), func() {
				for j, p := range nodes {
					if j != i && proposer.Load() == nil && d.Load() != nil && p.askedBy(d.Load()) {
						w.markDead(p)
						proposer.Store(p)
					}
				}
			}}
			nodes = append(nodes, w.start(cfg, addrOf(i+1)))
		}
		w.awaitReady(time.Minute, nodes...)
		w.awaitWhole(time.Minute, nodes...)
		d.Store(w.start(w.config("d", abc), addrOf(4)))
		for proposer.Load() == nil {
			time.Sleep(time.Millisecond)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if !d.Load().Withdraw(ctx) {
			t.Fatal("it is told that it becomes no member")
		}
		proposer.Load().Kill()
		poll.Eventually(w.t, time.Minute, "it is a member", func() bool { return d.Load().Epochs() != nil })
	})
}

// acceptedState calls a function when this node accepts a layout for the next epoch.
type acceptedState struct {
	*memState
	accepts func()
}

func (s *acceptedState) Save(name string, data []byte) error {
	err := s.memState.Save(name, data)
	if name == keyRegister {
		if r, err := paxos.DecodeState(data); err == nil && !r.Accepted.IsZero() {
			s.accepts()
		}
	}
	return err
}
