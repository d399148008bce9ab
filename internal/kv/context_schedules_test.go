package kv

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/dunlindb/dunlin/internal/proof/tier"
	"github.com/dunlindb/dunlin/vclock"
)

// Whatever clients do with the contexts that they are given, a value goes only where somebody who had seen it wrote over it;
// where the last write wins, one value is left. Three replicas that learn from each other now and then, writes that are
// repeated through another one, reads of two of them.
func TestNoValueGoesUnseen(t *testing.T) {
	for _, lastWriteWins := range []bool{false, true} {
		for seed := range tier.AllSeeds(20_000) {
			s := newUnseenSchedule(seed, lastWriteWins)
			for range 3 + s.rnd.IntN(7) {
				s.step(t)
			}
			if problem := s.judge(); problem != "" {
				for _, l := range s.log {
					t.Log(l)
				}
				t.Fatalf("last write wins: %v, seed %d: %s", lastWriteWins, seed, problem)
			}
		}
	}
}

type unseenSchedule struct {
	rnd           *rand.Rand
	lastWriteWins bool
	nodes         []int
	records       [3]vclock.Record
	now           int64
	births        uint64
	clients       [2]reader
	requests      []requestOfReader
	replaced      map[string]bool // by a client that had seen it
	log           []string
}

// reader is what a client has read last.
type reader struct {
	context vclock.Context
	seen    []string
}

type requestOfReader struct {
	write vclock.Write
	seen  []string
}

func newUnseenSchedule(seed uint64, lastWriteWins bool) *unseenSchedule {
	rnd := rand.New(rand.NewPCG(seed, 1))
	return &unseenSchedule{
		rnd: rnd, lastWriteWins: lastWriteWins, nodes: rnd.Perm(3), now: 100 * 3600_000, replaced: map[string]bool{},
	}
}

func (s *unseenSchedule) say(format string, args ...any) {
	s.log = append(s.log, fmt.Sprintf(format, args...))
}

func (s *unseenSchedule) step(t *testing.T) {
	c, at := s.rnd.IntN(len(s.clients)), s.rnd.IntN(3)
	next := (at + 1) % 3
	switch op := s.rnd.IntN(10); {
	case op < 5:
		s.write(t, c, at)
	case op < 7:
		s.clients[c] = s.read(vclock.Merge(s.records[at].Object, s.records[next].Object))
		s.say("client %d reads %v at %d and %d", c, s.clients[c].seen, at, next)
	default:
		s.records[at] = s.records[at].Absorb(s.records[next].Object)
		s.say("%d learns from %d", at, next)
	}
}

func (s *unseenSchedule) read(o vclock.Object) reader {
	a := o.Answer(s.now, s.lastWriteWins)
	r := reader{context: a.Context}
	for _, v := range a.Live {
		r.seen = append(r.seen, string(v.Value))
	}
	return r
}

// write sends a new request or, if it has an id, an earlier one again.
func (s *unseenSchedule) write(t *testing.T, c, at int) {
	var q requestOfReader
	if len(s.requests) > 0 && s.rnd.IntN(4) == 0 {
		if q = s.requests[s.rnd.IntN(len(s.requests))]; !q.write.ID.Client {
			return
		}
	} else {
		n := len(s.requests)
		q.write = vclock.Write{
			Value: fmt.Append(nil, "v", n), LastWriteWins: s.lastWriteWins, OwnDot: s.rnd.IntN(4) > 0,
			ID: vclock.WriteID{Key: [16]byte{byte(n + 1)}, Client: s.rnd.IntN(2) == 0},
		}
		if s.rnd.IntN(3) > 0 {
			q.write.Context, q.seen = s.clients[c].context, slices.Clone(s.clients[c].seen)
		}
		s.requests = append(s.requests, q)
	}
	s.now++
	m, err := vclock.Minter{
		Node: [16]byte{byte(s.nodes[at] + 1)}, Incarnation: 1, Now: s.now, Stamp: vclock.StampAt(s.now),
		Limits: vclock.DefaultLimits(1 << 20),
		Birth:  func() vclock.Birth { s.births++; return vclock.Birth{Millis: uint64(s.now), Rand: s.births} },
	}.Mint(s.records[at], q.write)
	if err != nil {
		t.Fatal(err)
	}
	s.records[at] = m.Record
	if !m.Existing {
		for _, v := range q.seen {
			s.replaced[v] = true
		}
	}
	if s.rnd.IntN(4) == 0 { // ?returnbody=true
		s.clients[c] = s.read(m.Record.Object)
	} else {
		context, _ := seenBy(m.Record.Answer(s.now, s.lastWriteWins), q.write.Context, q.write.ID, true)
		s.clients[c] = reader{context, append(slices.Clone(q.seen), string(q.write.Value))}
	}
	s.say("client %d writes %s at %d, having seen %v, repeated %v", c, q.write.Value, at, q.seen, m.Existing)
}

func (s *unseenSchedule) judge() string {
	all := vclock.Merge(vclock.Merge(s.records[0].Object, s.records[1].Object), s.records[2].Object)
	live := s.read(all).seen
	if s.lastWriteWins {
		if len(s.requests) > 0 && len(live) != 1 {
			return fmt.Sprintf("the values are %v, want one", live)
		}
		return ""
	}
	for _, q := range s.requests {
		if v := string(q.write.Value); !s.replaced[v] && !slices.Contains(live, v) {
			return fmt.Sprintf("%s is gone, and nobody who saw it wrote; the values are %v", v, live)
		}
	}
	return ""
}
