package sim

import (
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/tier"
)

// awaitYes asks one member about another until the answer is yes.
func (w ward) awaitYes(asked, about *member) {
	w.t.Helper()
	w.must(w.until(2*time.Minute, about.name+" may stop", func() error {
		_, err := get(w.observer, asked.url()+"/cluster/may-stop/"+about.name)
		return err
	}))
}

func (w ward) expectVerdict(asked *member, about string, status int, text string) {
	w.t.Helper()
	w.expect(asked, "GET /cluster/may-stop/"+about, "", 4*time.Second, status, text)
}

// restartAll restarts each member under load, and calls before with the member that it has just started, and the next one.
// The clients repeat nothing, and use a third member. restartAll returns their failures.
func (w ward) restartAll(before func(previous, next *member)) error {
	w.must(w.makeBucket("locks", `{"consistency":"strong"}`))
	paths := []string{"locks/%s-%d", "b/%s-%d?sloppy=false&w=quorum", "b/one-%s-%d?w=1"}
	if len(w.plan.Regions) > 0 { // any stop may close its connections before a forwarded strong write arrives from afar
		paths = paths[1:]
	}
	failures := make([]error, len(paths))
	for i, m := range w.members {
		previous, entry := w.members[max(i-1, 0)], w.members[(i+1)%len(w.members)]
		var done atomic.Bool
		var clients sync.WaitGroup
		for c, path := range paths {
			clients.Go(func() {
				for k := 0; !done.Load(); k++ {
					key := fmt.Sprintf(path, m.name, k)
					if status, answer, err := exchange(w.observer, "PUT", entry.url()+"/kv/"+key, "v"); status/100 != 2 {
						failures[c] = fmt.Errorf("%s: %d %s %v", key, status, answer, err)
					}
					time.Sleep(100 * time.Millisecond)
				}
			})
		}
		before(previous, m)
		w.must(m.stop())
		time.Sleep(3 * time.Second)
		done.Store(true)
		clients.Wait()
		// As after "systemctl restart", the operator goes on before the node is in touch with its peers.
		time.AfterFunc(2*time.Second, w.cut((&strike{w: w.world}).around(m, false)...))
		w.must(m.start(false))
	}
	time.Sleep(3 * time.Second) // the last cut ends
	return errors.Join(failures...)
}

func TestAnOperatorWaitsOnlyForTheYes(t *testing.T) {
	for _, nodes := range []int{3, 5} {
		t.Run(fmt.Sprint("asking the previous of ", nodes), func(t *testing.T) {
			if nodes > 3 {
				tier.Heavy(t)
			}
			inWard(t, nodes, func(w ward) { w.must(w.restartAll(w.awaitYes)) })
		})
		t.Run(fmt.Sprint("asking the next of ", nodes), func(t *testing.T) {
			inWard(t, nodes, func(w ward) { w.must(w.restartAll(func(_, next *member) { w.awaitYes(next, next) })) })
		})
	}
	t.Run("regions", func(t *testing.T) {
		tier.Heavy(t)
		withRegions(t, 1, 3, func(t *testing.T, world *world) {
			w := ward{world, t}
			w.must(w.restartAll(w.awaitYes))
		})
	})
	t.Run("without asking", func(t *testing.T) {
		inWard(t, 3, func(w ward) {
			if w.restartAll(func(_, _ *member) {}) == nil {
				w.t.Error("no write has failed, so the other cases show nothing")
			}
		})
	})
}

func TestNoMemberMayStopBesideADeadJoiner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := Plan{Seed: 1, Nodes: 3, Spares: 1, Zones: 1, Parts: 16, NetFaults: netFaults{least: time.Millisecond, most: 2 * time.Millisecond}}
		w := ward{newWorld(p, slog.New(slog.DiscardHandler)), t}
		defer func() { w.must(w.close()) }()
		w.must(errors.Join(w.startAll(), w.ready()))
		asked, next, joiner := w.members[0], w.members[1], w.members[3]
		w.awaitYes(asked, next)
		heal := w.cutStreams(between(w.members[2:3], w.members[3:])...) // so the join cannot end
		joiner.enlist()
		joiner.release()
		w.must(joiner.start(false))
		time.Sleep(time.Minute)
		w.must(joiner.crash(false))
		heal()
		time.Sleep(time.Minute)
		w.expect(asked, "GET /cluster/transfers", "", atOnce, 200, `"changing":true`)
		w.expect(asked, "GET /cluster/overview", "", atOnce, 200, `"underreplicated_partitions":12`)
		w.expectVerdict(asked, next.name, 409, "no answer from n4")
		w.expectVerdict(asked, joiner.name, 200, "the layout change waits")
		w.must(joiner.start(false))
		w.awaitYes(asked, next)
		w.expect(asked, "GET /cluster/transfers", "", atOnce, 200, `"changing":false`)
	})
}

func TestOnlyTheFaultyNodeMayStop(t *testing.T) {
	for name, fault := range map[string]func(w ward, m *member){
		"stalled": func(_ ward, m *member) { m.stallDisk(true) },
		"full":    func(_ ward, m *member) { m.set(func() { m.free = 0 }) },
		"dead":    func(w ward, m *member) { w.must(m.crash(true)) },
		"wiped": func(w ward, m *member) { // two nodes then have one name
			w.must(m.crash(false))
			m.wipe()
			w.must(m.start(false))
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWard(t, 4, func(w ward) {
				well, faulty := w.members[0], w.members[2]
				if name == "stalled" {
					defer faulty.stallDisk(false)
				}
				fault(w, faulty)
				time.Sleep(time.Minute)
				w.fillRange(well, "b", 20, "")
				w.expectVerdict(well, "n3", 200, "")
				w.expectVerdict(well, faulty.id(), 200, "")
				w.expectVerdict(well, "n2", 409, "n3")
				w.expectVerdict(well, "n33", 400, "no node is called")
				if name != "dead" {
					w.expectVerdict(faulty, "n3", 200, "")
				}
				if name == "wiped" {
					w.expectVerdict(faulty, "n2", 503, "ask another node")
					w.expectVerdict(faulty, "n33", 503, "ask another node")
				}
			})
		})
	}
}

func TestCutsGiveNoFalseYes(t *testing.T) {
	inWard(t, 5, func(w ward) {
		heal := w.split()
		for _, asked := range w.members {
			for _, about := range w.members {
				w.expectVerdict(asked, about.name, 409, "no answer from")
			}
		}
		heal()
		w.awaitYes(w.members[0], w.members[1])
		defer w.cut(between(w.members[:1], w.members[1:2])...)()
		w.expectVerdict(w.members[0], "n2", 409, "seems alive to n3, n4, n5")
		w.expectVerdict(w.members[2], "n3", 409, "cannot reach")
	})
}
