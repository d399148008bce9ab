package e2e

import (
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/dev/fleet"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/internal/proof/tier"
)

// storm does to a cluster of three, or four, nodes what clients must not notice. What it does lasts for some tries of theirs, so that it
// is the same on a slow machine.
type storm struct {
	*flock
	net      *fleet.Lab // nil: the network cannot be cut here
	rnd      *rand.Rand
	balancer *balancer
	members  []*process
	outside  *process // the node that joins next
	seeds    []string // by node

	calm   int           // tries between two faults
	tries  *atomic.Int64 // so far
	faults int
	done   map[string]int
}

const (
	faultTries = 100
	faultLimit = 3 * time.Second // All clients may wait for a frozen node.
)

func newStorm(t *testing.T, seed uint64) *storm {
	s := &storm{rnd: rand.New(rand.NewPCG(seed, 1<<32)), done: map[string]int{}}
	network, err := fleet.NewLab(4)
	if tier.Required("netns") {
		need(t, "netns", err)
	}
	if err == nil {
		s.flock, s.net = labOf(t, 4, network).flock, network
	} else {
		t.Logf("nodes are frozen, and the network is not cut: %v", err)
		s.flock = newFlock(t, 4)
	}
	s.seeds = strings.Split(s.nodes[0].setting("DUNLIN_SEEDS"), ",")
	s.members, s.outside = slices.Clone(s.nodes[:3]), s.nodes[3]
	for _, p := range s.nodes {
		s.meets(p, s.members)
	}
	s.start(s.members...)
	s.ready(s.members...)
	s.balancer = newBalancer(t, s.members...)
	return s
}

// meets gives a node the seeds with which it begins.
func (s *storm) meets(p *process, others []*process) {
	var seeds []string
	for i, q := range s.nodes {
		if slices.Contains(others, q) {
			seeds = append(seeds, s.seeds[i])
		}
	}
	p.set("DUNLIN_SEEDS", strings.Join(seeds, ","))
}

// round has a node join and another one leave, with a fault before and during each.
func (s *storm) round() {
	s.fault()
	s.join()
	s.fault()
	s.leave()
}

// let waits for some tries, and at most for the limit.
func (s *storm) let(tries int, limit time.Duration) {
	deadline := time.Now().Add(limit)
	for end := s.tries.Load() + int64(tries); s.tries.Load() < end && time.Now().Before(deadline); {
		<-time.After(10 * time.Millisecond)
	}
}

// fault has one member meet the next fault, after some calm.
func (s *storm) fault() {
	s.t.Helper()
	s.let(s.calm, 10*time.Minute)
	p := s.members[s.rnd.IntN(len(s.members))]
	kind := []string{"kill", "cut", "freeze"}[s.faults%3]
	if s.net == nil && kind == "cut" {
		kind = "freeze"
	}
	s.faults++
	s.done[kind]++
	s.t.Logf("%s: %s %s", clock(), kind, p.name)
	switch kind {
	case "kill":
		s.signal(p, syscall.SIGKILL)
		s.let(faultTries, faultLimit)
		s.start(p)
		s.ready(p)
	case "freeze":
		s.freeze(p)
		s.let(faultTries, faultLimit)
		s.thaw(p)
	case "cut":
		at := slices.Index(s.nodes, p)
		rest := slices.Delete([]int{0, 1, 2, 3}, at, at+1)
		err := s.net.Split([]int{at}, rest)
		s.let(faultTries, faultLimit)
		if err := errors.Join(err, s.net.Heal()); err != nil {
			s.t.Fatal(err)
		}
	}
}

// join has the fourth node join.
func (s *storm) join() {
	s.t.Helper()
	s.t.Logf("%s: %s joins", clock(), s.outside.name)
	s.start(s.outside)
	s.ready(s.outside)
	s.members = append(s.members, s.outside)
	s.balancer.use(slices.Clone(s.members)...)
	s.fault()
	s.settledAt(4, s.members...)
	s.done["join"]++
}

// leave has any node leave. It comes back with an empty directory.
func (s *storm) leave() {
	s.t.Helper()
	i := s.rnd.IntN(len(s.members))
	p := s.members[i]
	s.t.Logf("%s: %s leaves", clock(), p.name)
	s.members = slices.Delete(s.members, i, i+1)
	poll.Eventually(s.t, time.Minute, p.name+" may leave", func() error { // not while it seems dead after the latest fault
		status, body, err := try(s.t.Context(), "POST", s.members[0].url("/cluster/leave/"+p.name), "")
		if err == nil && status != 202 {
			err = errors.New(body)
		}
		return err
	})
	s.fault()
	s.settledAt(3, s.members...)
	poll.Eventually(s.t, time.Minute, "it knows that it has left", func() error {
		_, body, err := try(s.t.Context(), "GET", p.url("/readyz"), "")
		if err == nil && !strings.Contains(body, "has left the cluster") {
			err = errors.New(body)
		}
		return err
	})
	s.balancer.use(slices.Clone(s.members)...)
	s.signal(p, syscall.SIGTERM)
	s.outside = p
	p.dir += "+"
	p.set("DUNLIN_DATA", p.dir)
	s.meets(p, s.members)
	s.done["leave"]++
}
