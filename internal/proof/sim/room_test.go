package sim

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/tier"
	"github.com/dunlindb/dunlin/internal/proof/workload"
)

// A member is removed, or leaves, while another one is too full to take its share. A new node must end the change among faults, although
// that disk never has room for clients again. So the full member empties its needless copies again and again.
func TestANewNodeRelievesAFullDiskUnderLoad(t *testing.T) {
	tier.Heavy(t)
	for seed := range tier.Seeds(6) {
		p := Plan{
			Seed: seed, Nodes: 5, Spares: 1, Zones: 1, Parts: 16, Length: 40 * time.Second, Clients: 3, Keys: 12, Once: 30, Size: 60,
			Pause: 300 * time.Millisecond, R: 2, W: 2, LeastW: 2, Losses: 1, Retries: true, Typed: true, Strong: true, FollowPause: time.Second,
			Gap: 8 * time.Second, AtOnce: 1, Patience: 2 * time.Second, Changes: []string{"join"}, strength: map[string]int{},
			NetFaults: netFaults{least: time.Millisecond, most: 10 * time.Millisecond},
		}
		for _, fault := range []string{"crash", "restart", "freeze", "split", "reset"} {
			p.addFault(fault, 1)
		}
		res, begin := &Result{Plan: p}, time.Now()
		synctest.Test(t, func(*testing.T) {
			w := newWorld(p, slog.New(slog.DiscardHandler))
			w.breach(playRelief(w, res))
			w.breach(w.close())
			w.reportBreaks()
			res.History, res.Faults, res.Simulated, res.Violations = w.history, w.counted(), w.since(), w.history.Judge()
		})
		report(t, res, time.Since(begin))
	}
}

func playRelief(w *world, res *Result) error {
	if err := errors.Join(w.startAll(), w.ready(), w.makeBuckets()); err != nil {
		return err
	}
	o := w.workloadOptions()
	w.workload = workload.Start(o, w.history)
	time.Sleep(20 * time.Second)
	err := relieve(w)
	if err == nil {
		err = w.settled(w.workload, o)
	}
	if res.Operations = w.workload.Counts(); err != nil {
		w.workload.Abandon()
		return err
	}
	w.workload.Conclude(w.observer)
	return nil
}

func relieve(w *world) error {
	via, full, gone, fresh := w.members[0], w.members[1], w.members[4], w.members[5]
	shows := func(m *member, path, text string) error {
		return w.until(5*time.Minute, "showing "+text, func() error {
			if body, _ := get(w.observer, m.url()+path); !strings.Contains(body, text) {
				return fmt.Errorf("%s: %.500s", m.name, body)
			}
			return nil
		})
	}
	change := "leave/" + gone.name
	gone.hold()
	if w.plan.Seed%2 == 0 {
		change = "remove/" + gone.id()
		w.countLoss()
		w.breach(gone.crash(false))
		w.noteLostDisk(gone)
		gone.wipe()
		gone.set(func() { gone.use = lost })
	}
	full.set(func() { full.free = 2 << 30 }) // it refuses other nodes' writes
	time.Sleep(2 * time.Second)
	w.soon(time.Minute, func() bool { return w.ask(via, 10*time.Second, change) > 0 })
	if err := shows(via, "/cluster/transfers", "waits for room on "+full.name); err != nil {
		return err
	}
	heal := w.cutStreams(link{fresh.name, full.name}, link{full.name, fresh.name}) // the change must last
	fresh.enlist()
	w.breach(fresh.start(false))
	fresh.release()
	overlaps := w.soon(time.Minute, func() bool {
		body, _ := get(w.observer, full.url()+"/cluster/transfers")
		return len(liveOf(body)) == 3
	})
	full.set(func() { full.free = 4 << 30 }) // it refuses only clients
	empties := w.soon(2*time.Minute, func() bool {
		body, err := get(w.observer, full.url()+"/metrics")
		return err == nil && slices.ContainsFunc(strings.Split(body, "\n"), func(line string) bool {
			return strings.HasPrefix(line, "dunlin_storage_partitions_dropped_total ") && !strings.HasSuffix(line, " 0")
		})
	})
	var faults sync.WaitGroup
	faults.Go(w.strike)
	time.Sleep(time.Duration(w.plan.Seed%7) * 5 * time.Second)
	heal()
	faults.Wait()
	w.clear()
	err := shows(via, "/cluster/transfers", `"changing":false`)
	full.set(func() { full.free = diskFree })
	gone.release()
	if !overlaps || !empties {
		return fmt.Errorf("the join overlaps: %v; the full member empties copies: %v", overlaps, empties)
	}
	return err
}

// The only primary of some keys is removed, so their later writes reach the oldest epoch only as hints. The hints go to the copies of the
// stuck change, which a full member must not empty.
func TestWritesAfterARemovalOutlastARelief(t *testing.T) {
	inHerd(t, Plan{Nodes: 4, Spares: 1, Parts: 64}, func(w ward) {
		via, stay, fresh := w.members[0], w.members[:3], w.members[4]
		setFree := func(free uint64, ms ...*member) {
			for _, m := range ms {
				m.set(func() { m.free = free })
			}
		}
		w.must(errors.Join(w.makeBucket("single", `{"n":1}`), w.until(time.Minute, "whole", w.whole)))
		w.fillRange(via, "b", 100, "")
		setFree(2<<30, stay[1])
		w.kill(w.members[3])
		time.Sleep(15 * time.Second)
		w.expect(via, "POST /cluster/remove/n4", "", 10*time.Second, 202, "")
		time.Sleep(15 * time.Second)
		w.expect(via, "GET /cluster/transfers", "", atOnce, 200, "waits for room")
		var acked []string
		for i := range 200 {
			if _, err := call(w.observer, "PUT", fmt.Sprint(via.url(), "/kv/single/", i), "v"); err == nil {
				acked = append(acked, fmt.Sprint("GET /kv/single/", i))
			}
		}
		if len(acked) == 0 {
			w.t.Fatal("no write was acknowledged")
		}
		time.Sleep(time.Minute) // for the hints
		setFree(4<<30, stay[0], stay[2])
		w.boot(fresh)
		fresh.set(func() { fresh.slow = 8 * time.Second })
		time.Sleep(2 * time.Minute)
		setFree(diskFree, stay...)
		fresh.set(func() { fresh.slow = 0 })
		w.awaitProbe(fresh)
		time.Sleep(time.Minute)
		for _, read := range acked {
			w.expect(via, read, "", time.Second, 200, "v")
		}
	})
}
