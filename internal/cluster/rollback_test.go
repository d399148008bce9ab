package cluster

import (
	"encoding/binary"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/cluster/epochs"
	"github.com/dunlindb/dunlin/internal/cluster/paxos"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/ring"
)

// keyJournal is the file of a memState that stands for the last frame of the journal.
const keyJournal = "journal"

// startJournaled runs a node that has a journal, in which nobody writes a key.
func (w *world) startJournaled(cfg Config, addr string) *Cluster {
	w.t.Helper()
	state := cfg.State.(*memState)
	last := func() uint64 {
		b, _ := state.Load(keyJournal) // which never fails
		return binary.BigEndian.Uint64(append(make([]byte, 8-len(b)), b...))
	}
	j := Journal{Found: last(), Synced: last, Add: func() error {
		return state.Save(keyJournal, binary.BigEndian.AppendUint64(nil, last()+1))
	}}
	return w.startWith(cfg, addr, func(c *Cluster) { w.setJournal(c, j) })
}

func (w *world) setJournal(c *Cluster, j Journal) {
	w.t.Helper()
	if err := c.SetJournal(j); err != nil {
		w.t.Fatal(err)
	}
}

// journaled are founders that have journals and may vote.
func (w *world) journaled(n int) (cfgs []Config, nodes []*Cluster) {
	w.t.Helper()
	cfgs, nodes = w.members(n)
	for i := range nodes {
		w.kill(nodes[i])
		cfgs[i].Fresh = false
	}
	for i := range nodes {
		nodes[i] = w.startJournaled(cfgs[i], addrOf(i+1))
	}
	w.awaitWhole(time.Minute, nodes...)
	w.awaitVoters(nodes...)
	return cfgs, nodes
}

// decide has a node bring a change to a decision of which it tells nobody, and which it does not adopt.
func (w *world) decide(n *Cluster, change ring.Change) ring.Layout {
	w.t.Helper()
	newest := n.live().Newest()
	next, err := newest.Next(change)
	if err != nil {
		w.t.Fatal(err)
	}
	var acceptors [][16]byte
	for _, m := range newest.Members {
		acceptors = append(acceptors, m.ID)
	}
	p, err := paxos.New(next.Epoch, [16]byte{1}, acceptors, next.Encode(), 0)
	if err != nil {
		w.t.Fatal(err)
	}
	if res := n.round(w.t.Context(), p, map[ring.NodeID]error{}); res.Outcome != paxos.Decided {
		w.t.Fatal(res.Outcome)
	}
	return next
}

// The directory of c is copied while c runs. Then a, b and c decide epoch 2, of which only a hears before it crashes, and the copy of c is put
// back. No key was written meanwhile. If c voted again, d could have another epoch 2 decided with c and e.
func TestACopyFromBeforeAVoteDoesNotVoteAgain(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.journaled(5)
		a, b, c, d := nodes[0], nodes[1], nodes[2], nodes[3]
		copied := cfgs[2].State.(*memState).copy()

		m, _ := a.live().Newest().Member(a.cfg.Self)
		m.Weight = 5
		w.apart(nodes[:3], nodes[3:])
		w.decide(a, ring.Change{Update: []ring.Member{m}})
		w.kill(a)
		time.Sleep(5 * time.Second)
		w.kill(c)
		w.together()
		cfgs[2].State = copied
		c = w.startJournaled(cfgs[2], addrOf(3))
		w.awaitText(time.Minute, c, RolledBack)
		w.kill(b)
		if err := weigh(t, d, 7); err == nil {
			t.Fatal("an epoch was decided twice")
		}
	})
}

// The directory of d is copied while d waits to become a member, and put back when d was one for long. d would be an owner that holds nothing
// of what it has acknowledged.
func TestACopyFromBeforeAJoinIsNoMember(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		_, nodes := w.abc()
		cfg := w.config("d", abc)
		d := w.start(cfg, addrOf(4))
		copied := cfg.State.(*memState).copy()
		w.awaitEpoch(time.Minute, 2, append(nodes, d)...)
		w.kill(d)
		cfg.State, cfg.Fresh = copied, false
		d = w.start(cfg, addrOf(4))
		w.neverReady(time.Minute, d)
	})
}

// As above, but c was a member when its directory was copied, and one epoch has passed since then.
func TestACopyFromBeforeOneChangeIsTakenForOne(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.abc()
		copied := cfgs[2].State.(*memState).copy()
		apply(t, nodes[0], epochs.Request{Action: epochs.ActionUpdate, Node: "a", Weight: 2})
		w.awaitEpoch(time.Minute, 2, nodes...)
		w.kill(nodes[2])
		cfgs[2].State = copied
		c := w.start(cfgs[2], addrOf(3))
		w.awaitText(time.Minute, c, RolledBack)
	})
}

// The directory of c is copied while c runs, and put back while a is away, which alone has heard of what came since. c writes more frames than the
// copy lacks, alone or with b, and is started again. Then a is back, and must still take it for an older copy.
func TestACopyThatHasServedIsStillTakenForOne(t *testing.T) {
	for name, alone := range map[string]bool{"alone": true, "with b": false} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				cfgs, nodes := w.abc()
				write := func(c *Cluster) {
					if err := c.journal.Load().Add(); err != nil {
						t.Fatal(err)
					}
				}
				w.kill(nodes[2])
				nodes[2] = w.startJournaled(cfgs[2], addrOf(3))
				w.awaitWhole(time.Minute, nodes...)
				w.awaitVoters(nodes...)
				copied := cfgs[2].State.(*memState).copy()
				w.kill(nodes[1])
				write(nodes[2])
				time.Sleep(10 * time.Second) // a hears of it
				w.kill(nodes[0])
				w.kill(nodes[2])
				if !alone {
					w.start(cfgs[1], addrOf(2))
				}
				cfgs[2].State = copied
				for range 2 {
					c := w.startJournaled(cfgs[2], addrOf(3))
					write(c)
					write(c)
					time.Sleep(10 * time.Second)
					w.kill(c)
				}
				w.start(cfgs[0], addrOf(1))
				c := w.startJournaled(cfgs[2], addrOf(3))
				w.awaitText(time.Minute, c, RolledBack)
			})
		})
	}
}

// d joins, and says that it holds its part. So do the others later. Then d crashes, and its disk has lost what was not synced. The old owners may be the
// only ones that hold that, so the epoch with them has to live until d has been filled again.
func TestAMemberThatHasToBeFilledAgainHoldsUpTheEndOfAnEpoch(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var lacks [2]atomic.Bool // of b, of d
		incomplete := func(i int) func(*ring.Epochs) error {
			return func(*ring.Epochs) error {
				if lacks[i].Load() {
					return errors.New("a partition is being filled")
				}
				return nil
			}
		}
		cfgs, nodes := w.abc()
		w.kill(nodes[1])
		cfgs[1].Incomplete = incomplete(0)
		nodes[1] = w.start(cfgs[1], addrOf(2))
		w.awaitReady(time.Minute, nodes...)
		w.awaitWhole(time.Minute, nodes...)
		lacks[0].Store(true)
		cfg := w.config("d", abc)
		cfg.Incomplete = incomplete(1)
		d := w.start(cfg, addrOf(4))
		poll.Eventually(w.t, time.Minute, "the others know that d holds its part", func() bool {
			return !slices.ContainsFunc(nodes, func(c *Cluster) bool { return c.live().Table[cfg.Self].Sync != 2 })
		})
		w.kill(d)
		lacks[0].Store(false)
		poll.Eventually(w.t, time.Minute, "the others read by epoch 2", func() bool {
			return !slices.ContainsFunc(nodes, func(c *Cluster) bool { return c.Epochs().Reading().Epoch() != 2 })
		})
		lacks[1].Store(true)
		d = w.start(cfg, addrOf(4))
		w.awaitWhole(time.Minute, append(nodes, d)...)
		for range 60 {
			time.Sleep(time.Second)
			if !nodes[0].Epochs().Changing() {
				t.Fatal("the old owners drop what d lacks")
			}
		}
		lacks[1].Store(false)
		w.awaitEpoch(time.Minute, 2, append(nodes, d)...)
	})
}

// b says last that it reads by epoch 2, and only d and e hear that: they write to it alone from then on. Then b is put back from a copy that was made
// before, and meets only a and c, who still know epoch 1. If b read by that, it would miss what d and e have acknowledged.
func TestACopyReadsByTheEpochToWhichOthersWrite(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.members(5)
		var filled [2]atomic.Bool // b, e
		for i, n := range []int{1, 4} {
			w.kill(nodes[n])
			slowly(&cfgs[n], 2, &filled[i])
			cfgs[n].Fresh = false
			nodes[n] = w.startJournaled(cfgs[n], addrOf(n+1))
		}
		w.awaitWhole(time.Minute, nodes...)
		w.awaitVoters(nodes...)
		a, b, c, d, e := nodes[0], nodes[1], nodes[2], nodes[3], nodes[4]
		said := func(of epochs.Step, who ...*Cluster) func() bool {
			return func() bool {
				return !slices.ContainsFunc(nodes, func(n *Cluster) bool {
					return slices.ContainsFunc(who, func(m *Cluster) bool { return of(n.live().Table[m.cfg.Self]) != 2 })
				})
			}
		}
		filled[0].Store(true)
		apply(t, a, epochs.Request{Action: epochs.ActionUpdate, Node: "e", Weight: 5})
		poll.Eventually(w.t, time.Minute, "b holds its part", said(epochs.Sync, b))
		copied := cfgs[1].State.(*memState).copy()
		filled[0].Store(false)
		filled[1].Store(true)
		poll.Eventually(w.t, time.Minute, "the others read by epoch 2", said(epochs.SyncAck, a, c, d, e))
		w.apart([]*Cluster{a, c}, []*Cluster{b, d, e})
		filled[0].Store(true)
		poll.Eventually(w.t, time.Minute, "d writes to epoch 2 alone", func() bool { return !d.Epochs().Changing() })
		w.kill(b)
		filled[0].Store(false)
		w.together()
		w.apart([]*Cluster{a, b, c}, []*Cluster{d, e})
		cfgs[1].State = copied
		b = w.startWith(cfgs[1], addrOf(2), func(b *Cluster) { w.apart([]*Cluster{b}, []*Cluster{d, e}) })
		w.awaitWhole(time.Minute, a, b, c)
		time.Sleep(10 * time.Second)
		if !a.Epochs().Changing() {
			t.Fatal("a has heard that epoch 1 has ended")
		}
		read, written := b.Epochs().Reading(), d.Ring()
		for p := range read.Partitions() {
			if read.IsPrimary(p, a.cfg.Self) && read.IsPrimary(p, c.cfg.Self) && written.IsPrimary(p, d.cfg.Self) && written.IsPrimary(p, e.cfg.Self) {
				t.Fatalf("b reads partition %d of a and c by epoch %d, and d and e write it by epoch %d", p, read.Epoch(), written.Epoch())
			}
		}
	})
}

// a ran the latest release, which tells nobody of its journal, and was alone when its directory was copied while it ran. Then b and c have joined. The disk of
// a is lost, and this program is started with the copy. Only the epochs can tell that it is one. To a, b and c are strangers, but it has no other members
// that could tell it. It must not serve in a cluster of its own, while b and c count it as a member.
func TestACopyOfALoneNodeListensToTheOthers(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfg := w.config("a", "")
		a := w.start(cfg, addrOf(1))
		w.awaitReady(time.Minute, a)
		copied := cfg.State.(*memState).copy()
		b, c := w.start(w.config("b", "a@"+addrOf(1)), addrOf(2)), w.start(w.config("c", "a@"+addrOf(1)), addrOf(3))
		w.awaitEpoch(time.Minute, 2, a, b, c)
		w.awaitVoters(a, b, c)
		w.kill(a)
		w.awaitDown([]*Cluster{b, c}, a)

		cfg.State, cfg.Fresh = copied, false
		a = w.startJournaled(cfg, addrOf(1))
		w.awaitText(5*time.Minute, a, RolledBack)
	})
}

// The directories of a and c were copied while they ran the latest release. Since then d and e have joined, and b has left. The disks of a and c are lost, and
// this program is started with the copies. They are most members of their old epoch. They must not serve by it, since d and e count them as members.
func TestCopiesOfMostMembersListenToTheOthers(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.members(3)
		a, c := cfgs[0].State.(*memState).copy(), cfgs[2].State.(*memState).copy()
		for i, name := range []string{"d", "e"} {
			nodes = append(nodes, w.start(w.config(name, "c@"+addrOf(3)+",a@"+addrOf(1)), addrOf(4+i)))
			w.awaitEpoch(time.Minute, uint64(2+i), nodes...)
		}
		w.awaitVoters(nodes...)
		apply(t, nodes[2], epochs.Request{Action: epochs.ActionLeave, Node: "b"})
		w.awaitEpoch(time.Minute, 4, nodes[0], nodes[2], nodes[3], nodes[4])
		for _, n := range nodes[:3] {
			w.kill(n)
		}
		w.awaitDown(nodes[3:], nodes[0], nodes[2])

		cfgs[0].State, cfgs[2].State = a, c
		cfgs[0].Fresh, cfgs[2].Fresh = false, false
		nodes[0], nodes[2] = w.startJournaled(cfgs[0], addrOf(1)), w.startJournaled(cfgs[2], addrOf(3))
		w.awaitText(5*time.Minute, nodes[0], RolledBack)
		w.awaitText(5*time.Minute, nodes[2], RolledBack)
	})
}

// As in the first test, but a has left since its directory was copied.
func TestACopyOfALoneNodeThatHasLeftListensToTheOthers(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfg := w.config("a", "")
		a := w.start(cfg, addrOf(1))
		w.awaitReady(time.Minute, a)
		copied := cfg.State.(*memState).copy()
		b, c := w.start(w.config("b", "a@"+addrOf(1)), addrOf(2)), w.start(w.config("c", "a@"+addrOf(1)), addrOf(3))
		w.awaitEpoch(time.Minute, 2, a, b, c)
		w.awaitVoters(a, b, c)
		apply(t, b, epochs.Request{Action: epochs.ActionLeave, Node: "a"})
		w.awaitEpoch(time.Minute, 3, b, c)
		w.kill(a)
		w.awaitDown([]*Cluster{b, c}, a)

		cfg.State, cfg.Fresh, cfg.Seeds = copied, false, seedsOf("b@"+addrOf(2))
		a = w.startJournaled(cfg, addrOf(1))
		w.awaitText(5*time.Minute, a, RolledBack)
	})
}

// The directory of c is copied. Since then all other machines were replaced: d and e have joined, and a and b have left. After a loss of power, the disk of
// c is gone, the copy is put back, and the operator deletes what the nodes know of each other's starts, as the manual says. c knows neither d nor e. It must
// not serve by its old epoch, in which it is alone.
func TestACopyThatKnowsNobodyOfTheOthersIsTakenForOne(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.journaled(3)
		copied := cfgs[2].State.(*memState).copy()
		all := append([]*Cluster{}, nodes...)
		for i, name := range []string{"d", "e"} {
			cfgs = append(cfgs, w.config(name, "c@"+addrOf(3)))
			all = append(all, w.startJournaled(cfgs[3+i], addrOf(4+i)))
			w.awaitEpoch(time.Minute, uint64(2+i), all...)
		}
		w.awaitVoters(all...)
		apply(t, nodes[2], epochs.Request{Action: epochs.ActionLeave, Node: "a"})
		w.awaitEpoch(time.Minute, 4, all[1:]...)
		w.kill(nodes[0])
		apply(t, nodes[2], epochs.Request{Action: epochs.ActionLeave, Node: "b"})
		w.awaitEpoch(time.Minute, 5, all[2:]...)
		for _, n := range all[1:] {
			w.kill(n)
		}
		time.Sleep(time.Minute)

		cfgs[2].State = copied
		for i := 2; i < 5; i++ {
			s := cfgs[i].State.(*memState)
			delete(s.files, keySeen)
			delete(s.files, keyFrames)
			cfgs[i].Fresh = false
			all[i] = w.startJournaled(cfgs[i], addrOf(i+1))
		}
		w.awaitText(5*time.Minute, all[2], RolledBack)
	})
}

// The virtual machine of c is put back to a snapshot that has its memory, too: the process goes on, with the disk of that time. It is no new start, and
// yet lacks what it has acknowledged since. It remembers that it has told the others of its last frame, and nobody writes.
func TestAProcessThatGoesBackWithItsDiskIsTakenForACopy(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.journaled(3)
		time.Sleep(10 * time.Second) // the others hear how far the journal of c is
		c := nodes[2]
		starts, hello, snapshot := slices.Clone(c.starts), slices.Clone(c.Hello()), cfgs[2].State.(*memState).copy()
		told := map[*Cluster]remote{}
		c.mu.Lock()
		for _, n := range nodes[:2] {
			told[n] = *c.peers[n.cfg.Self]
		}
		c.mu.Unlock()
		for range 10 {
			if err := c.journal.Load().Add(); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(10 * time.Second)
		w.kill(c)
		w.awaitDown(nodes[:2], c)
		cfgs[2].State = snapshot
		c = w.startWith(cfgs[2], addrOf(3), func(c *Cluster) {
			c.start, c.starts = starts[len(starts)-1], starts
			h, err := decodeHello(hello)
			if err != nil {
				t.Fatal(err)
			}
			w.setJournal(c, Journal{Found: h.Frame, Synced: func() uint64 { return lastFrame(snapshot) }})
			c.hello.Store(&hello)
			for n, p := range told {
				c.peers[n.cfg.Self].sentFrame, c.peers[n.cfg.Self].sentStart = p.sentFrame, p.sentStart
			}
		})
		w.awaitText(10*time.Minute, c, RolledBack)
	})
}

func lastFrame(s *memState) uint64 {
	b, _ := s.Load(keyJournal) // which never fails
	return binary.BigEndian.Uint64(append(make([]byte, 8-len(b)), b...))
}
