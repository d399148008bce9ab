package sim

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/cluster/paxos"
	"github.com/dunlindb/dunlin/internal/proof/tier"
)

const healAfter = 20 * time.Second

// inHerd runs a test on a cluster with --heal-after and a strong bucket.
func inHerd(t *testing.T, p Plan, test func(w ward)) {
	synctest.Test(t, func(t *testing.T) {
		p.Seed, p.Parts, p.HealAfter = 1, max(p.Parts, 16), healAfter
		p.NetFaults = netFaults{least: time.Millisecond, most: 2 * time.Millisecond}
		w := ward{newWorld(p, slog.New(slog.DiscardHandler)), t}
		defer func() { w.must(w.close()) }()
		if err := errors.Join(w.startAll(), w.ready(), w.makeBucket("locks", `{"consistency":"strong"}`)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		test(w)
	})
}

func (w ward) healStatus(m *member) (s client.HealStatus) {
	if body, err := get(w.observer, m.url()+"/cluster/healing"); err != nil || json.Unmarshal([]byte(body), &s) != nil {
		s.Text = fmt.Sprint(body, err)
	}
	return s
}

func (w ward) awaitHealState(m *member, state string) (s client.HealStatus) {
	w.t.Helper()
	w.must(w.until(3*time.Minute, state, func() error {
		if s = w.healStatus(m); s.State != state {
			return errors.New(s.Text)
		}
		return nil
	}))
	return s
}

// expectHeld lets the wait pass several times. One guard must then hold, and the members must still be members.
func (w ward) expectHeld(asked *member, guard string, ms ...*member) {
	w.t.Helper()
	time.Sleep(4 * healAfter)
	if s := w.healStatus(asked); s.Guard != guard || slices.ContainsFunc(ms, w.isRemoved) {
		w.t.Errorf("the guard %q must keep %v: %+v", guard, names(ms), s)
	}
	w.expect(asked, "GET /metrics", "", 3*time.Second, 200, "dunlin_cluster_healing_held 1")
}

func (w ward) awaitRemoval(asked, m *member) {
	w.t.Helper()
	if !w.soon(3*time.Minute, func() bool { return w.isRemoved(m) }) {
		w.t.Errorf("%s was not given up: %+v", m.name, w.healStatus(asked))
	}
}

// byID returns the machines that serve. The first one proposes healings, and new nodes ask it first.
func (w ward) byID() []*member {
	return slices.SortedFunc(slices.Values(w.present()), func(a, b *member) int { return a.nodeID().Compare(b.nodeID()) })
}

func (w ward) kill(m *member) {
	w.must(m.crash(true))
	m.set(func() { m.use = lost })
}

func (w ward) boot(m *member) {
	m.set(func() { m.use = serving })
	w.must(m.start(false))
}

func (w ward) awaitProbe(m *member) {
	w.t.Helper()
	w.must(w.until(10*time.Minute, m.name+" is ready", func() error { _, err := get(w.observer, m.url()+"/readyz"); return err }))
}

func (w ward) expectRange(m *member, bucket string, keys int) {
	w.t.Helper()
	for i := range keys {
		w.expect(m, fmt.Sprintf("GET /kv/%s/ann/%d?r=all", bucket, i), "", 5*time.Second, 200, "1")
	}
}

// An autoscaler replaces every machine, and waits only for /readyz. The new disks are slow, so each fill outlasts many probes.
func TestMachinesAreCattle(t *testing.T) {
	for _, nodes := range []int{3, 5} {
		t.Run(fmt.Sprint(nodes), func(t *testing.T) {
			if nodes > 3 {
				tier.Heavy(t)
			}
			inHerd(t, Plan{Nodes: nodes, Spares: nodes}, func(w ward) {
				w.fillRange(w.members[0], "b", 100, "")
				var acked []string
				for i, old := range w.members[:nodes] {
					next := w.members[nodes+i]
					w.kill(old)
					stop := w.keepWriting(w.members[i+1], old.name)
					next.set(func() { next.slow = 600 * time.Millisecond })
					time.Sleep(time.Duration(i) * healAfter / 2) // the last machines of five come after the removal
					w.boot(next)
					w.awaitProbe(next)
					for _, m := range w.present() {
						w.expect(m, "GET /cluster/transfers", "", atOnce, 200, `"changing":false`)
					}
					next.set(func() { next.slow = 0 })
					acked = append(acked, stop()...)
				}
				last := w.members[2*nodes-1]
				w.expectRange(last, "b", 100)
				for _, key := range acked {
					w.expect(last, "GET /kv/"+key, "", time.Second, 200, key)
				}
				w.must(w.until(time.Minute, "whole", w.whole))
			})
		})
	}
}

// keepWriting writes plain and strong keys until stop, which returns them. Like our clients, it repeats a request that fails.
func (w ward) keepWriting(via *member, prefix string) (stop func() []string) {
	var keys []string
	var done atomic.Bool
	var writing sync.WaitGroup
	writing.Go(func() {
		for i := 0; !done.Load(); i++ {
			key := fmt.Sprintf("%s/%s-%d", []string{"b", "locks"}[i%2], prefix, i)
			w.must(w.until(5*time.Second, "written", func() error { _, err := call(w.observer, "PUT", via.url()+"/kv/"+key, key); return err }))
			keys = append(keys, key)
			time.Sleep(500 * time.Millisecond)
		}
	})
	return func() []string { done.Store(true); writing.Wait(); return keys }
}

func TestTheOperatorSeesAHealing(t *testing.T) {
	inHerd(t, Plan{Nodes: 4}, func(w ward) {
		asked, dead := w.members[0], w.members[3]
		w.fillRange(asked, "b", 20, "")
		w.awaitHealState(asked, client.HealOn)
		w.kill(dead)
		if s := w.awaitHealState(asked, client.HealCountdown); s.Member != "n4" || s.SecondsLeft < 15 || s.SecondsLeft > 20 {
			w.t.Errorf("the countdown is %+v", s)
		}
		w.awaitHealState(asked, client.HealOn)
		time.Sleep(2 * time.Second)
		w.expectRange(asked, "b", 20)
		for _, m := range w.present() {
			w.expect(m, "GET /cluster/events", "", time.Second, 200, "n4 was given up after --heal-after")
		}
		w.restart(asked, 0)
		w.awaitProbe(asked)
		w.expect(asked, "GET /metrics", "", time.Second, 200, "dunlin_cluster_last_healing_timestamp_seconds 9.")
		for range 2 { // the second start reaches no member
			w.restart(dead, 0)
			time.Sleep(15 * time.Second)
			w.expect(dead, "GET /readyz", "", atOnce, 503, "--heal-after gave the node up")
			w.cut(between(w.members[:3], w.members[3:])...)
		}
	})
}

func TestAMemberThatReturnsInTimeStays(t *testing.T) {
	inHerd(t, Plan{Nodes: 4, Spares: 1}, func(w ward) {
		away, waiting := w.members[3], w.members[4]
		for i := range 3 { // the absences do not add up
			w.must(away.stop())
			if i == 2 {
				w.boot(waiting)
			}
			time.Sleep(healAfter - 3*time.Second)
			if i == 2 {
				w.expect(waiting, "GET /readyz", "", atOnce, 503, "dunlin replace n4 --with n5")
			}
			w.boot(away)
			w.awaitProbe(away)
			time.Sleep(3 * time.Second)
		}
		w.must(w.until(time.Minute, "five members", w.whole))
	})
}

// The operator pauses healing at the machine that then goes down. The other members restart.
func TestAPauseOutlastsItsNode(t *testing.T) {
	for _, query := range []string{"", "?for=2m"} {
		inHerd(t, Plan{Nodes: 4}, func(w ward) {
			asked, away := w.members[0], w.members[3]
			w.expect(away, "POST /cluster/healing/pause"+query, "", time.Second, 200, `"state":"paused"`)
			w.kill(away)
			for _, m := range w.present() {
				w.restart(m, 0)
			}
			w.expectHeld(asked, "", away)
			if query == "" {
				w.expect(asked, "POST /cluster/healing/resume", "", time.Second, 200, "")
			}
			if s := w.awaitHealState(asked, client.HealCountdown); s.SecondsLeft < 15 {
				w.t.Errorf("the wait must begin anew: %+v", s)
			}
			w.awaitRemoval(asked, away)
		})
	}
}

func TestAnIsolatedNodeConfirmsNoPause(t *testing.T) {
	inHerd(t, Plan{Nodes: 3}, func(w ward) {
		w.cut(between(w.members[:1], w.members[1:])...)
		time.Sleep(healAfter)
		w.expect(w.members[0], "POST /cluster/healing/pause", "", time.Second, 503, "no other member")
	})
}

func TestHealingHoldsStillInASplit(t *testing.T) {
	inHerd(t, Plan{Nodes: 5}, func(w ward) {
		heal := w.cut(between(w.members[:3], w.members[3:])...)
		w.expectHeld(w.members[0], "several_down", w.members...)
		w.fillRange(w.members[4], "b", 20, "")
		heal()
		time.Sleep(time.Minute)
		w.expectRange(w.members[0], "b", 20)
	})
}

func TestHealingHoldsStillBesideBadLinks(t *testing.T) {
	inHerd(t, Plan{Nodes: 4}, func(w ward) {
		w.cutStreams(between(w.members[:2], w.members[3:])...)
		w.expectHeld(w.members[0], "disputed", w.members...)
	})
}

// In each case, one guard holds until the cause ends.
func TestHealingWaitsForItsGuard(t *testing.T) {
	withSpare := func(w ward) func() {
		return func() {
			spare := w.members[w.plan.Nodes]
			spare.zone = w.members[2].zone
			w.boot(spare)
		}
	}
	for guard, c := range map[string]struct {
		plan  Plan
		cause func(w ward) (end func())
	}{
		"replicas": {Plan{Nodes: 3, Spares: 1}, withSpare},
		"zone":     {Plan{Nodes: 5, Spares: 1, Zones: 3}, withSpare},
		"setting": {Plan{Nodes: 4}, func(w ward) func() {
			m := w.members[1]
			m.healAfter = 0
			w.restart(m, 0)
			return func() { m.healAfter = healAfter; w.restart(m, 0) }
		}},
		"unsound": {Plan{Nodes: 4}, func(w ward) func() {
			m := w.members[1]
			m.set(func() { m.free = 0 })
			return func() { m.set(func() { m.free = diskFree }) }
		}},
	} {
		t.Run(guard, func(t *testing.T) {
			inHerd(t, c.plan, func(w ward) {
				asked, dead := w.members[0], w.members[2]
				w.fillRange(asked, "b", 20, "")
				end := c.cause(w)
				w.kill(dead)
				w.expectHeld(asked, guard, dead)
				end()
				w.awaitRemoval(asked, dead)
				w.awaitHealState(asked, client.HealOn)
				w.expectRange(asked, "b", 20)
			})
		})
	}
}

func TestHealingKeepsAnOnlyCopy(t *testing.T) {
	inHerd(t, Plan{Nodes: 4}, func(w ward) {
		asked, away := w.members[0], w.members[3]
		w.must(errors.Join(w.makeBucket("single", `{"n":1}`), w.until(time.Minute, "whole", w.whole)))
		w.fillRange(asked, "single", 20, "")
		w.kill(away)
		w.expectHeld(asked, "only_copy", away)
		w.boot(away)
		time.Sleep(healAfter)
		w.expectRange(asked, "single", 20)
	})
}

func TestHealingNeverForces(t *testing.T) {
	inHerd(t, Plan{Nodes: 3, Spares: 1}, func(w ward) {
		w.kill(w.members[2])
		w.restart(w.members[1], 0)
		w.boot(w.members[3])
		time.Sleep(15 * time.Second)
		w.expect(w.members[0], "GET /cluster/healing", "", time.Second, 200, `"guard":"votes"`)
		w.expectHeld(w.members[0], "votes", w.members[2])
		w.expect(w.members[0], "POST /cluster/replace/n3?with=n4", "", 4*time.Second, 202, "")
		w.awaitProbe(w.members[3])
		if s := w.healStatus(w.members[0]); s.Last != nil {
			w.t.Errorf("the operator's command counts as a healing: %+v", s.Last)
		}
	})
}

// Two survivors cannot reach each other, although both answer the proposer.
func TestHealingWaitsForTheComparison(t *testing.T) {
	inHerd(t, Plan{Nodes: 4}, func(w ward) {
		ms := w.byID()
		heal := w.cutStreams(between(ms[1:2], ms[2:])...)
		w.kill(ms[3])
		w.expectHeld(ms[0], "uncompared", ms[3])
		rejoin := w.cutStreams(between(ms[:1], ms[2:3])...)
		time.Sleep(healAfter)
		w.fillRange(ms[2], "b", 40, "w=1&timeout=3s")
		rejoin()
		w.expectHeld(ms[0], "hints", ms[3])
		heal()
		w.awaitRemoval(ms[0], ms[3])
	})
}

// A second node dies while the spare is filled.
func TestASecondDeathDuringAHealing(t *testing.T) {
	begin := func(w ward) (heal func()) {
		w.fillRange(w.members[0], "b", 20, "")
		spare := w.members[w.plan.Nodes]
		w.kill(w.members[2])
		ms := w.byID()
		heal = w.cutStreams(between(ms[1:], []*member{spare})...)
		w.boot(spare)
		w.awaitRemoval(w.members[0], w.members[2])
		time.Sleep(10 * time.Second)
		w.expect(spare, "GET /readyz", "", atOnce, 503, "")
		return heal
	}
	t.Run("of an old member", func(t *testing.T) {
		inHerd(t, Plan{Nodes: 5, Spares: 1}, func(w ward) {
			heal := begin(w)
			w.kill(w.members[1])
			heal()
			w.expectHeld(w.members[0], "restoring", w.members[1])
		})
	})
	t.Run("of the spare", func(t *testing.T) {
		inHerd(t, Plan{Nodes: 3, Spares: 2}, func(w ward) {
			begin(w)
			w.kill(w.members[3])
			w.boot(w.members[4])
			w.awaitProbe(w.members[4])
			w.must(w.until(time.Minute, "whole", w.whole))
			w.expectRange(w.members[4], "b", 20)
		})
	})
}

// An operator changes a weight while one of three members is dead. That change waits for the member.
func TestHealingEndsAChangeThatWaitsForTheDeadMember(t *testing.T) {
	inHerd(t, Plan{Nodes: 3, Spares: 1}, func(w ward) {
		w.fillRange(w.members[0], "b", 20, "")
		w.kill(w.members[2])
		time.Sleep(healAfter)
		w.expect(w.members[0], "POST /cluster/update/n1?weight=2", "", time.Second, 202, "")
		w.expectHeld(w.members[0], "replicas", w.members[2])
		w.boot(w.members[3])
		w.awaitProbe(w.members[3])
		w.must(w.until(time.Minute, "whole", w.whole))
		w.expectRange(w.members[3], "b", 20)
	})
}

func TestAWipedMemberIsItsOwnSpare(t *testing.T) {
	inHerd(t, Plan{Nodes: 3, Zones: 3}, func(w ward) {
		m := w.members[2]
		w.fillRange(m, "b", 20, "")
		w.must(m.stop())
		m.wipe()
		w.boot(m)
		time.Sleep(healAfter / 2)
		if s := w.healStatus(w.members[0]); !strings.Contains(s.Text, "the spare n3") {
			w.t.Errorf("the status is %+v", s)
		}
		w.awaitProbe(m)
		w.expectRange(m, "b", 20)
	})
}

func TestHealingInRegions(t *testing.T) {
	tier.Heavy(t)
	inHerd(t, Plan{Nodes: 6, Spares: 2, Regions: slices.Repeat(allRegions[:2], 4)}, func(w ward) {
		asked, dead := w.members[0], w.members[1]
		w.fillRange(dead, "b", 20, "")
		w.kill(dead)
		w.boot(w.members[6])
		w.expectHeld(asked, "spare", dead)
		w.boot(w.members[7])
		w.must(w.until(5*time.Minute, "whole", w.whole))
		w.expectRange(asked, "b", 20)
	})
}

// The proposer crashes when the removal is accepted, and the member returns. A later join must not decide that removal.
func TestAnInterruptedHealingIsEnded(t *testing.T) {
	tier.Heavy(t)
	for name, alone := range map[string]bool{"accepted by all": false, "accepted by the proposer": true} {
		t.Run(name, func(t *testing.T) {
			inHerd(t, Plan{Nodes: 5, Spares: 1}, func(w ward) {
				ms := w.byID()
				proposer, away := ms[0], ms[4]
				accepts := func(m *member) bool {
					b, _ := m.dir.Load("register")
					s, err := paxos.DecodeState(b)
					return err == nil && s.Epoch == 3 && !s.Accepted.IsZero()
				}
				w.kill(away)
				for end := time.Now().Add(time.Minute); !accepts(ms[1]) && !(alone && accepts(proposer)); time.Sleep(200 * time.Microsecond) {
					if time.Now().After(end) {
						w.t.Fatal("no member has accepted the removal")
					}
				}
				heal := w.cut(between(ms[:1], ms[1:])...)
				if !alone {
					heal()
				}
				w.must(proposer.crash(true))
				w.boot(away)
				time.Sleep(5 * time.Second)
				w.must(away.stop()) // a short stop must not decide the vote
				if alone {
					heal()
				}
				w.boot(proposer)
				time.Sleep(15 * time.Second)
				w.boot(away)
				time.Sleep(time.Minute)
				w.expect(ms[1], "GET /cluster/transfers", "", atOnce, 200, `"epoch":3`)
				removed := w.isRemoved(away)
				if removed && alone {
					w.t.Error("a removal that one member had accepted was decided")
				}
				w.boot(w.members[5])
				w.awaitProbe(w.members[5])
				if s := w.healStatus(ms[1]); w.isRemoved(away) != removed || (s.Last != nil) != removed {
					w.t.Errorf("removed before the join: %v; after it: %v; the last healing: %+v", removed, w.isRemoved(away), s.Last)
				}
			})
		})
	}
}

func TestASoundSpareGoesBeforeASickOne(t *testing.T) {
	inHerd(t, Plan{Nodes: 3, Spares: 2}, func(w ward) {
		sick, sound := w.members[3], w.members[4]
		w.kill(w.members[2])
		w.boot(sick)
		sick.set(func() { sick.broken = 1 })
		w.expectHeld(w.members[0], "spare", w.members[2])
		w.boot(sound)
		w.awaitProbe(sound)
		time.Sleep(time.Minute)
		w.expect(sick, "GET /readyz", "", atOnce, 503, "mend the disk, or stop the node")
	})
}

func TestOneBadLinkKeepsNoNodeWaiting(t *testing.T) {
	inHerd(t, Plan{Nodes: 4, Spares: 1}, func(w ward) {
		ms := w.byID()
		w.cutStreams(between(ms[:1], ms[3:])...)
		w.boot(w.members[4])
		w.awaitProbe(w.members[4])
	})
}

// The situation proves nothing unless members are given up in it.
func TestHealingSchedules(t *testing.T) {
	tier.Heavy(t)
	healings := 0
	for seed := range uint64(12) {
		p := Draw(seed)
		if p.drawHealing(rand.New(rand.NewPCG(seed, 0))); p.HealAfter == 0 {
			continue
		}
		p.Strong = true
		res, wall := simulate(t, p)
		report(t, res, wall)
		healings += res.Faults["given up"]
	}
	if healings < 3 {
		t.Errorf("only %d members were given up", healings)
	}
}
