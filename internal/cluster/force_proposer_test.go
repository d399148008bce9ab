package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/cluster/epochs"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/ring"
)

// doubtfulState fails to store a file some times. The first time the file is there all the same, as when the rename is done and
// the sync of the directory fails.
type doubtfulState struct {
	*memState
	name  string
	times int
	wrote bool
}

func (s *doubtfulState) Save(name string, data []byte) error {
	if name != s.name || s.times == 0 {
		return s.memState.Save(name, data)
	}
	s.times--
	err := errors.New("input/output error")
	if !s.wrote {
		s.wrote = true
		err = errors.Join(err, s.memState.Save(name, data))
	}
	return err
}

// doubtfulRemoval are five members. a and b are to go on without the others, and a is told that the epoch which says so could
// not be stored, as often as given.
func (w *world) doubtfulRemoval(times int) (cfgs []Config, nodes []*Cluster) {
	w.t.Helper()
	cfgs, nodes = w.members(5)
	w.kill(nodes[0])
	disk := &doubtfulState{memState: cfgs[0].State.(*memState)}
	cfgs[0].State = disk
	nodes[0] = w.start(cfgs[0], addrOf(1))
	w.awaitReady(time.Minute, nodes[0])
	w.awaitWhole(time.Minute, nodes...)
	w.lose(nodes[:2], nodes[2:]...)
	disk.name, disk.times = keyHeard, times
	if _, err := nodes[0].Apply(w.t.Context(), forced("c,d,e")); err == nil {
		w.t.Fatal("a removal that is perhaps not stored counts as made")
	}
	return cfgs, nodes
}

// The failed write may have left the removal on the disk. It is made when a can store it.
func TestAForcedRemovalIsMadeWhenTheDiskWorksAgain(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		_, nodes := w.doubtfulRemoval(3)
		w.awaitEpoch(time.Minute, 2, nodes[:2]...)
	})
}

// b is lost before it has stored a forced removal. The disk of a fails when the operator repeats the command with the name of b, too. a does not try that
// removal again by itself, since it comes back to the first one. So the operator is told to ask again.
func TestAForcedRemovalThatCouldNotBeStoredIsAskedForAgain(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.members(7)
		w.kill(nodes[0])
		disk := &doubtfulState{memState: cfgs[0].State.(*memState)}
		cfgs[0].State = disk
		nodes[0] = w.start(cfgs[0], addrOf(1))
		w.awaitReady(time.Minute, nodes[0])
		w.awaitWhole(time.Minute, nodes...)
		a, b, c := nodes[0], nodes[1], nodes[2]
		w.lose(nodes[:3], nodes[3:]...)
		s := w.promisedTo(a, "d", "e", "f", "g")
		w.kill(b)
		for _, n := range []*Cluster{a, c} {
			if err := n.storeDecided(s); err != nil {
				t.Fatal(err)
			}
		}
		w.awaitDown([]*Cluster{a, c}, b)
		disk.name, disk.times = keyHeard, 5
		if _, err := a.Apply(t.Context(), forced("b")); err == nil || !strings.Contains(err.Error(), "Ask again") {
			t.Fatalf("by force: %v", err)
		}
		w.awaitForced(a, "b")
		w.awaitEpoch(time.Minute, 3, a, c)
	})
}

// While the disk of a stores nothing, nobody knows whether the removal was made, and the promises stay. The next start of a
// finds it.
func TestAForcedRemovalStaysInDoubtUntilARestart(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.doubtfulRemoval(1 << 30)
		disk := cfgs[0].State.(*doubtfulState)
		time.Sleep(time.Minute)
		for _, n := range nodes[:2] {
			if n.promised() == nil {
				t.Errorf("%s is released, although the removal may have been made", n.cfg.Name)
			}
		}
		w.kill(nodes[0])
		disk.times = 0
		nodes[0] = w.start(cfgs[0], addrOf(1))
		w.awaitEpoch(time.Minute, 2, nodes[:2]...)
	})
}

// hookedState calls a function once, before it stores a file.
type hookedState struct {
	*memState
	name string
	hook func()
}

func (s *hookedState) Save(name string, data []byte) error {
	if hook := s.hook; name == s.name && hook != nil {
		s.hook = nil
		hook()
	}
	return s.memState.Save(name, data)
}

// While the proposer stores its own promise, it hears that the others had decided the same epoch before they were lost. That
// one stays, and the forced one is not made.
func TestAForcedRemovalGivesWayToADecidedEpoch(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.members(5)
		w.kill(nodes[0])
		disk := &hookedState{memState: cfgs[0].State.(*memState), name: keyPromise}
		cfgs[0].State = disk
		a := w.start(cfgs[0], addrOf(1))
		w.awaitReady(time.Minute, a)
		w.awaitWhole(time.Minute, a, nodes[1])
		w.lose([]*Cluster{a, nodes[1]}, nodes[2:]...)
		disk.hook = func() {
			s := a.decidedState()
			next, err := s.Newest().Next(ring.Change{Leave: []ring.NodeID{nodes[4].cfg.Self}})
			if err != nil {
				t.Error(err)
			}
			s.Layouts = append(s.Layouts, next)
			go func() {
				if err := a.storeDecided(s); err != nil {
					t.Error(err)
				}
			}()
		}
		_, err := a.Apply(t.Context(), forced("c,d,e"))
		if _, ok := errors.AsType[*ConflictError](err); !ok {
			t.Fatalf("two layouts of epoch 2: %v", err)
		}
	})
}

// A member is cut off before it stores a forced removal, and goes on with the members that had seemed lost. So do the others.
func TestAForcedRemovalNeedsAllWhoAreLeft(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.members(5)
		w.kill(nodes[0])
		disk := &hookedState{memState: cfgs[0].State.(*memState), name: keyHeard}
		cfgs[0].State = disk
		nodes[0] = w.start(cfgs[0], addrOf(1))
		w.awaitReady(time.Minute, nodes[0])
		w.awaitWhole(time.Minute, nodes...)
		a, b, lost := nodes[0], nodes[1], nodes[2:]
		w.apart(nodes[:2], lost)
		w.awaitDown(nodes[:2], lost...)
		w.awaitDown(lost, a, b)
		apply(t, lost[0], epochs.Request{Action: epochs.ActionUpdate, Node: "c", Weight: 2})
		disk.hook = func() { w.apart(nodes[:1], nodes[1:2]) }
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		if _, err := a.Apply(ctx, forced("c,d,e")); err == nil || !strings.Contains(err.Error(), "all remaining members have stored it") {
			t.Errorf("without b: %v", err)
		}
		w.together()
		w.apart(nodes[:1], nodes[1:])
		poll.Eventually(w.t, time.Minute, "b goes on with the others", func() bool { return b.Epochs().Newest().Epoch() == 2 })
		w.together()
		w.awaitEpoch(5*time.Minute, 2, nodes...)
	})
}

// A member has promised to go on without the lost side, and knows that the removal was made, but cannot prepare for it yet. The lost
// side comes back just then, while the proposer is away. It must not find a majority with that member, nor take it along.
func TestAForcedRemovalBindsAMemberThatIsNotPreparedYet(t *testing.T) {
	for n, majority := range map[int]bool{4: false, 5: true} {
		t.Run(fmt.Sprintf("of %d members", n), func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) { w.comeBackUnprepared(n, majority) })
		})
	}
}

// comeBackUnprepared has all but a and b lost; majority: they can decide without b.
func (w *world) comeBackUnprepared(n int, majority bool) {
	cfgs, nodes := w.members(n)
	w.kill(nodes[1])
	var prepared atomic.Bool
	cfgs[1].Prepare = func(_ context.Context, e *ring.Epochs) error {
		if len(e.Newest().Layout().Lineages) > 0 && !prepared.Load() {
			return errors.New("no reap rounds")
		}
		return nil
	}
	nodes[1] = w.start(cfgs[1], addrOf(2))
	w.awaitReady(time.Minute, nodes...)
	w.awaitWhole(time.Minute, nodes...)
	w.awaitVoters(nodes...)
	a, b, lost := nodes[0], nodes[1], nodes[2:]
	w.apart(nodes[:2], lost)
	w.awaitDown(nodes[:2], lost...)
	w.awaitDown(lost, a, b)
	apply(w.t, a, forced("c,d,e"[:2*n-5]))
	poll.Eventually(w.t, time.Minute, "b knows of it", func() bool { return b.Heard() == 2 })
	time.Sleep(10 * time.Second)
	w.together()
	w.apart(nodes[:1], nodes[1:])
	w.awaitWhole(time.Minute, nodes[1:]...)
	ctx, cancel := context.WithTimeout(w.t.Context(), 20*time.Second)
	defer cancel()
	if _, err := lost[0].Apply(ctx, epochs.Request{Action: epochs.ActionUpdate, Node: "c", Weight: 2}); (err == nil) != majority {
		w.t.Errorf("the lost side decides: %v", err)
	}
	time.Sleep(time.Minute) // b hears of it
	prepared.Store(true)
	poll.Eventually(w.t, time.Minute, "b goes by an epoch 2", func() bool { return b.Epochs().Newest().Epoch() == 2 })
	w.together()
	w.awaitEpoch(time.Minute, 2, a, b)
}

// A member leaves, and knows an epoch that the lost side decided before it was lost. It would never learn the epoch of a forced removal
// that is made while it is away, and the removal would wait for it for ever.
func TestAForcedRemovalDoesNotForgetWhoLeaves(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		_, nodes := w.members(6)
		left, lost, f := nodes[:2], nodes[2:5], nodes[5]
		_, done := nodes[1].Begin() // which holds up the end of the leave
		apply(t, nodes[0], epochs.Request{Action: epochs.ActionLeave, Node: "f"})
		poll.Eventually(w.t, time.Minute, "f leaves", func() bool { return f.Epochs().Changing() })
		w.apart(left, nodes[2:])
		w.awaitDown(left, nodes[2:]...)
		w.awaitDown(nodes[2:], left...)
		apply(t, lost[0], epochs.Request{Action: epochs.ActionRemove, Node: "a"})
		poll.Eventually(w.t, time.Minute, "f knows", func() bool { return f.Epochs().Newest().Epoch() == 3 })
		w.lose([]*Cluster{f}, lost...)
		done()
		if _, err := nodes[0].Apply(t.Context(), forced("c,d,e")); !errors.Is(err, epochs.ErrRequest) || !strings.Contains(err.Error(), "f does not answer either") {
			t.Errorf("without f: %v", err)
		}
		apply(t, nodes[0], forced("c,d,e,f"))
		w.awaitEpoch(time.Minute, 3, left...)
		w.together()
		w.awaitText(time.Minute, f, "empty directory")
	})
}

// The disk of a has stored a forced removal, and says that it has not. a goes on with the others when they are back, also after a restart.
func TestAForcedRemovalThatWasLeftOnTheDiskComesToNothing(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.members(3)
		w.kill(nodes[0])
		disk := &doubtfulState{memState: cfgs[0].State.(*memState)}
		cfgs[0].State = disk
		nodes[0] = w.start(cfgs[0], addrOf(1))
		w.awaitReady(time.Minute, nodes...)
		w.awaitWhole(time.Minute, nodes...)
		w.apart(nodes[:1], nodes[1:])
		w.awaitDown(nodes[:1], nodes[1:]...)
		disk.name, disk.times = keyHeard, 1000
		if _, err := nodes[0].Apply(t.Context(), forced("b,c")); err == nil {
			t.Error("a removal that is not stored counts as made")
		}
		w.together()
		w.awaitWhole(5*time.Minute, nodes...)
		time.Sleep(time.Hour)
		w.kill(nodes[0])
		nodes[0] = w.start(cfgs[0], addrOf(1))
		time.Sleep(2 * time.Minute)
		w.awaitReady(time.Minute, nodes...)
	})
}

// readOnlyState stores one more file of a name, says that it has not, and stores nothing after that.
type readOnlyState struct {
	*memState
	last string
}

func (s *readOnlyState) Save(name string, data []byte) error {
	if s.last == "" {
		return errors.New("read-only file system")
	}
	err := s.memState.Save(name, data)
	if name == s.last {
		s.last = ""
		err = errors.New("input/output error")
	}
	return err
}

// The disk of a fails for good when it has stored a forced removal. a goes on with the others when they are back, and is restarted with a disk
// that works again.
func TestAForcedRemovalIsNotMadeAfterTheOthersWereBack(t *testing.T) {
	for name, decided := range map[string]bool{"": false, "and have decided something": true} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				cfgs, nodes := w.members(3)
				w.kill(nodes[0])
				disk := cfgs[0].State.(*memState)
				broken := &readOnlyState{disk, "none"}
				cfgs[0].State = broken
				nodes[0] = w.start(cfgs[0], addrOf(1))
				w.awaitReady(time.Minute, nodes...)
				w.awaitWhole(time.Minute, nodes...)
				w.apart(nodes[:1], nodes[1:])
				w.awaitDown(nodes[:1], nodes[1:]...)
				broken.last = keyHeard
				if _, err := nodes[0].Apply(t.Context(), forced("b,c")); err == nil {
					t.Error("a removal that is not stored counts as made")
				}
				w.together()
				w.awaitWhole(5*time.Minute, nodes...)
				if decided {
					_, err := nodes[1].Apply(t.Context(), epochs.Request{Action: epochs.ActionUpdate, Node: "b", Weight: 2})
					if err != nil {
						t.Fatal(err)
					}
				}
				w.kill(nodes[0])
				cfgs[0].State = disk
				nodes[0] = w.start(cfgs[0], addrOf(1))
				time.Sleep(2 * time.Minute)
				w.awaitReady(time.Minute, nodes...)
				w.oneLayout(nodes...)
			})
		})
	}
}

// The last member has stored a forced removal, and is not prepared for it, when the command is repeated. The disk fails, and a is restarted.
func TestTheLastMemberKeepsAForcedRemovalThatIsRepeated(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.members(3)
		w.kill(nodes[0])
		disk := cfgs[0].State.(*memState)
		cfgs[0].Prepare = func(_ context.Context, e *ring.Epochs) error {
			if e.Newest().Epoch() > 1 {
				return errors.New("the disk is slow")
			}
			return nil
		}
		a := w.start(cfgs[0], addrOf(1))
		w.awaitReady(time.Minute, a)
		w.lose([]*Cluster{a}, nodes[1:]...)
		for range 2 {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			if _, err := a.Apply(ctx, forced("b,c")); err == nil {
				t.Error("a uses it")
			}
			disk.mu.Lock()
			disk.broken = keyHeard
			disk.mu.Unlock()
		}
		w.kill(a)
		disk.broken = ""
		cfgs[0].Prepare = nil
		a = w.start(cfgs[0], addrOf(1))
		w.awaitEpochAtLeast(time.Minute, 2, a)
	})
}

// An operator repeats a forced removal again and again while b is not prepared for it. Then b is lost, too, and can be given up.
func TestAForcedRemovalCanBeRepeatedOften(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.members(5)
		w.kill(nodes[1])
		cfgs[1].Prepare = func(_ context.Context, e *ring.Epochs) error {
			if e.Newest().Epoch() > 1 {
				return errors.New("no reap rounds")
			}
			return nil
		}
		nodes[1] = w.start(cfgs[1], addrOf(2))
		w.awaitReady(time.Minute, nodes...)
		w.awaitWhole(time.Minute, nodes...)
		a, b := nodes[0], nodes[1]
		w.lose(nodes[:2], nodes[2:]...)
		for range 2 * epochs.MaxLive {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			_, _ = a.Apply(ctx, forced("c,d,e"))
			cancel()
		}
		w.lose(nodes[:1], b)
		apply(t, a, forced("b"))
		w.awaitReady(time.Minute, a)
	})
}

// promisedAndLost are members of whom those from c on seemed lost. The disk of a failed when it made a forced removal, which b
// had promised to go by, and a is lost for good. The others come back.
func (w *world) promisedAndLost(n int) (cfgs []Config, nodes []*Cluster) {
	w.t.Helper()
	cfgs, nodes = w.members(n)
	w.kill(nodes[0])
	if n == 3 { // a does not vote without having met c, so that c may be given up
		w.apart(nodes[:2], nodes[2:])
	}
	disk := &doubtfulState{memState: cfgs[0].State.(*memState)}
	cfgs[0].State = disk
	nodes[0] = w.start(cfgs[0], addrOf(1))
	w.apart(nodes[:2], nodes[2:]) // the new a, too
	w.awaitReady(time.Minute, nodes[0])
	w.awaitDown(nodes[:2], nodes[2:]...)
	w.awaitWhole(time.Minute, nodes[:2]...)
	disk.name, disk.times = keyHeard, 1<<30
	names := "c"
	if n == 5 {
		names = "c,d,e"
	}
	if _, err := nodes[0].Apply(w.t.Context(), forced(names)); err == nil {
		w.t.Fatal("a removal that is not stored counts as made")
	}
	if nodes[1].promised() == nil {
		w.t.Fatal("b has promised nothing")
	}
	w.kill(nodes[0])
	w.together()
	w.awaitDown(nodes[1:], nodes[0])
	w.awaitWhole(time.Minute, nodes[1:]...)
	return cfgs, nodes[1:]
}

func TestAPromiseEndsWhenAMajorityRemovesTheProposer(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		_, left := w.promisedAndLost(5)
		apply(t, left[1], epochs.Request{Action: epochs.ActionRemove, Node: "a"})
		w.awaitEpoch(time.Minute, 2, left...)
		w.kill(left[3])
		w.awaitDown(left[:3], left[3])
		apply(t, left[0], epochs.Request{Action: epochs.ActionRemove, Node: "e"}) // b votes again
		w.awaitEpoch(time.Minute, 3, left[:3]...)
	})
}

// The removed proposer is started again, and its disk has the forced removal all the same. It stops, and nobody else does.
func TestARemovedProposerThatComesBackStopsAlone(t *testing.T) {
	for _, n := range []int{3, 5} {
		t.Run(fmt.Sprintf("of %d members", n), func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				cfgs, left := w.promisedAndLost(n)
				apply(t, left[1], epochs.Request{Action: epochs.ActionRemove, Node: "a"})
				w.awaitEpoch(time.Minute, 2, left...)
				cfgs[0].State = cfgs[0].State.(*doubtfulState).memState
				a := w.start(cfgs[0], addrOf(1))
				w.awaitText(time.Minute, a, "removed from the cluster", "empty directory")
				time.Sleep(time.Minute)
				for _, c := range left {
					if err := c.Ready(); err != nil {
						t.Errorf("%s: %v", c.cfg.Name, err)
					}
				}
			})
		})
	}
}

// A proposer made its removal, and is lost for good before b, which has stored it, could prepare for it. The others are back although they were
// given up, and remove the proposer. They wait for b until that is removed, too.
func TestWhoHasStoredAForcedRemovalCanBeRemoved(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.members(5)
		w.kill(nodes[1])
		cfgs[1].Prepare = func(_ context.Context, e *ring.Epochs) error {
			if len(e.Newest().Layout().Lineages) > 0 {
				return errors.New("a does not answer")
			}
			return nil
		}
		nodes[1] = w.start(cfgs[1], addrOf(2))
		w.awaitReady(time.Minute, nodes...)
		w.awaitWhole(time.Minute, nodes...)
		w.awaitVoters(nodes...)
		a, left := nodes[0], nodes[1:]
		w.apart(nodes[:2], nodes[2:])
		w.awaitDown(nodes[:2], nodes[2:]...)
		w.awaitDown(nodes[2:], nodes[:2]...)
		apply(t, a, forced("c,d,e"))
		poll.Eventually(w.t, time.Minute, "b knows of it", func() bool { return left[0].Heard() == 2 })
		time.Sleep(10 * time.Second)
		w.kill(a)
		w.together()
		w.awaitDown(left, a)
		for _, n := range left[1:] {
			poll.Eventually(w.t, time.Minute, "all meet", func() bool { return n.Alive(cfgs[1].Self) })
		}
		apply(t, left[1], epochs.Request{Action: epochs.ActionRemove, Node: "a"})
		w.lose(left[1:], left[0])
		apply(t, left[1], epochs.Request{Action: epochs.ActionRemove, Node: "b"})
		w.awaitEpoch(5*time.Minute, 3, left[1:]...)
	})
}

// The proposer is lost when it has told b, and not c. These two need no word of it to go on.
func TestAForcedRemovalIsMadeWithoutItsProposer(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.members(7)
		w.kill(nodes[0])
		disk := &hookedState{memState: cfgs[0].State.(*memState), name: keyHeard}
		cfgs[0].State = disk
		nodes[0] = w.start(cfgs[0], addrOf(1))
		w.awaitReady(time.Minute, nodes...)
		w.awaitWhole(time.Minute, nodes...)
		a, b, c := nodes[0], nodes[1], nodes[2]
		w.lose(nodes[:3], nodes[3:]...)
		disk.hook = func() { w.apart(nodes[:1], nodes[2:3]) }
		go func() { _, _ = a.Apply(t.Context(), forced("d,e,f,g")) }()
		poll.Eventually(w.t, time.Minute, "b knows of it", func() bool { return b.Heard() == 2 })
		w.lose(nodes[1:3], a)
		poll.Eventually(w.t, time.Minute, "they use it", func() bool {
			return b.Epochs().Newest().Epoch() == 2 && c.Epochs().Newest().Epoch() == 2
		})
		apply(t, c, epochs.Request{Action: epochs.ActionRemove, Node: "a"})
		w.awaitEpoch(time.Minute, 3, b, c)
	})
}

// One of those that are left is lost before it has stored a forced removal. That is made when it is repeated without that one, too.
func TestAForcedRemovalIsRepeated(t *testing.T) {
	for by := range 2 {
		inWorld(t, func(t *testing.T, w *world) {
			cfgs, nodes := w.members(7)
			w.kill(nodes[0])
			disk := &hookedState{memState: cfgs[0].State.(*memState), name: keyHeard}
			cfgs[0].State = disk
			nodes[0] = w.start(cfgs[0], addrOf(1))
			w.awaitReady(time.Minute, nodes...)
			w.awaitWhole(time.Minute, nodes...)
			left := nodes[:2]
			w.lose(nodes[:3], nodes[3:]...)
			disk.hook = func() { w.markDead(nodes[2]) }
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			if _, err := left[0].Apply(ctx, forced("d,e,f,g")); err == nil {
				t.Error("made without c")
			}
			w.lose(left, nodes[2])
			w.awaitForced(left[by], "c,d,e,f,g") // it may not have heard yet which program the other one runs
			w.awaitEpoch(time.Minute, 3, left...)
		})
	}
}

// Three are left. a is lost before anybody else has stored its removal, and so is b, which gave up a, too. The others are back, and remove b. Then
// a is back: nobody may take what it has stored for something that the others go by.
func TestARemovalThatWasNeverMadeStopsNobody(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.members(7)
		c, lost, back := nodes[2], nodes[3:], nodes[2:]
		w.apart(nodes[:3], lost)
		w.awaitDown(nodes[:3], lost...)
		w.awaitDown(lost, nodes[:3]...)
		w.lostProposer(nodes[0], true, "d", "e", "f", "g")
		w.awaitDown(nodes[1:3], nodes[0])
		w.lostProposer(nodes[1], true, "a", "d", "e", "f", "g")
		w.awaitDown(nodes[2:3], nodes[1])
		w.together()
		w.awaitWhole(5*time.Minute, back...)
		apply(t, lost[0], epochs.Request{Action: epochs.ActionRemove, Node: "b"})
		poll.Eventually(w.t, time.Minute, "c follows", func() bool { return c.Epochs().Newest().Epoch() == 2 })
		a := w.start(cfgs[0], addrOf(1))
		w.awaitEpoch(5*time.Minute, 2, append(back, a)...)
		w.awaitReady(time.Minute, append(back, a)...)
	})
}

// The same with two that are left. The proposer is removed, and back before b has acknowledged that.
func TestAProposerThatIsBackAtOnceStopsNobody(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.members(5)
		b, lost, back := nodes[1], nodes[2:], nodes[1:]
		w.apart(nodes[:2], lost)
		w.awaitDown(nodes[:2], lost...)
		w.awaitDown(lost, nodes[:2]...)
		w.lostProposer(nodes[0], true, "c", "d", "e")
		w.awaitDown(back, nodes[0])
		w.together()
		w.awaitWhole(5*time.Minute, back...)
		_, done := b.Begin()
		apply(t, lost[0], epochs.Request{Action: epochs.ActionRemove, Node: "a"})
		poll.Eventually(w.t, time.Minute, "b follows", func() bool { return b.Epochs().Newest().Epoch() == 2 })
		a := w.start(cfgs[0], addrOf(1))
		w.awaitText(time.Minute, a, "removed from the cluster")
		done()
		w.awaitEpoch(time.Minute, 2, back...)
		w.awaitReady(time.Minute, back...)
	})
}

// Three are left, and the disk of the proposer fails before it has made the removal. It is lost, and the lost side is back.
func TestALostProposerHoldsUpNobodyWhenThreeWereLeft(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		_, nodes := w.members(7)
		left := nodes[1:]
		w.apart(nodes[:3], nodes[3:])
		w.awaitDown(nodes[:3], nodes[3:]...)
		w.lostProposer(nodes[0], false, "d", "e", "f", "g")
		w.together()
		w.awaitDown(left, nodes[0])
		w.awaitWhole(5*time.Minute, left...)
		apply(t, left[3], epochs.Request{Action: epochs.ActionRemove, Node: "a"})
		w.awaitEpoch(5*time.Minute, 2, left...)
	})
}
