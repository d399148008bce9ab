package sim

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/internal/proof/tier"
)

// ward is a calm cluster in which a test makes members sick.
type ward struct {
	*world
	t *testing.T
}

// inWard runs a test with a cluster that has the buckets of an examination.
func inWard(t *testing.T, nodes int, test func(w ward)) {
	synctest.Test(t, func(t *testing.T) {
		p := Plan{Seed: 1, Nodes: nodes, Zones: 1, Parts: 16, NetFaults: netFaults{least: time.Millisecond, most: 2 * time.Millisecond}}
		w := ward{newWorld(p, slog.New(slog.DiscardHandler)), t}
		defer func() { w.must(w.close()) }()
		if err := errors.Join(w.startAll(), w.ready(), w.makeBucketsToExamine()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute) // a suspicion of the start is forgotten
		test(w)
	})
}

func (w ward) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Error(err)
	}
}

// expect sends a request, whose answer must come within the limit, and have the status and the text.
func (w ward) expect(m *member, request, body string, limit time.Duration, status int, text string) {
	w.t.Helper()
	if took, got, answer := timed(w.t, w.world, m, request, body); took > limit || got != status || !strings.Contains(answer, text) {
		w.t.Errorf("%s at %s: %d %.400s after %v, want %d %s within %v", request, m.name, got, answer, took, status, text, limit)
	}
}

// restart starts a member again, with a clock that is wrong by so much. It does not wait until the node is ready.
func (w ward) restart(m *member, wrong time.Duration) {
	w.must(m.crash(false))
	m.setWrong(wrong)
	w.must(m.start(false))
}

const atOnce = 100 * time.Millisecond

func TestOneSickNodeHarmsNobody(t *testing.T) {
	for name, examine := range map[string]func(w ward, m *member) error{
		"stalled disk": func(w ward, m *member) error { return w.examination(m).StalledDisk(m.stallDisk) },
		"fast clock":   func(w ward, m *member) error { return w.examination(m).WrongClock(40*time.Minute, m.setWrong) },
		"slow clock":   func(w ward, m *member) error { return w.examination(m).WrongClock(-10*365*24*time.Hour, m.setWrong) },
		"flapping": func(w ward, m *member) error {
			tier.Heavy(w.t)
			return w.examination(m).Flapping(w.cutter((&strike{w: w.world}).around(m, false)))
		},
	} {
		for _, nodes := range []int{3, 5} {
			t.Run(fmt.Sprint(name, " of ", nodes), func(t *testing.T) {
				inWard(t, nodes, func(w ward) { w.must(examine(w, w.members[2])) })
			})
		}
	}
}

func TestAStalledDiskShowsEverywhere(t *testing.T) {
	inWard(t, 3, func(w ward) {
		well, sick := w.members[0], w.members[2]
		sick.stallDisk(true)
		time.Sleep(3 * time.Second)
		w.expect(sick, "GET /readyz", "", atOnce, 503, "disk stalled")
		w.expect(sick, "GET /metrics", "", atOnce, 200, `dunlin_node_sick{sickness="disk_stalled"} 1`)
		w.expect(sick, "GET /cluster/events", "", atOnce, 200, "the disk is stalled")
		w.expect(well, "GET /cluster/events", "", atOnce, 200, "check its disk (peer n3)")
		for _, m := range w.members {
			w.expect(m, "GET /cluster/overview", "", atOnce, 200, `"sickness":["disk_stalled"]`)
			w.expect(m, "GET /metrics", "", atOnce, 200, "dunlin_cluster_underreplicated_partitions 16")
		}
		// The sick node uses properties that it cannot store yet.
		w.expect(well, "PUT /buckets/b", `{"ttl":"1h"}`, atOnce, 200, "")
		w.expect(sick, "GET /buckets/b", "", atOnce, 200, `"1h`)
		w.expect(sick, "PUT /buckets/b", `{"ttl":"2h"}`, atOnce, 503, "ask another node")
		// Its copy is asked last, and still counts.
		w.expect(sick, "PUT /kv/b/k", "v", atOnce, 204, "")
		w.expect(sick, "GET /kv/b/k?r=1", "", atOnce, 200, "v")
		w.expect(sick, "GET /kv/b/k?r=3", "", atOnce, 200, "v")
		w.expect(well, "PUT /kv/b/all?w=all&timeout=1s", "v", 2*time.Second, 504, "its disk is stalled or failing")
		w.expect(well, "POST /cluster/repair", "", atOnce, 202, "")
		w.expect(well, "GET /cluster/repair", "", atOnce, 200, `"waiting_for":["n3"]`)
		sick.stallDisk(false)
		time.Sleep(5 * time.Second)
		w.expect(sick, "GET /readyz", "", atOnce, 200, "ok")
		w.expect(sick, "GET /cluster/events", "", atOnce, 200, `"recovered"`)
	})
}

// With a dead primary, these writes succeed at once by a hint, or fail within two seconds.
func TestASickDiskIsNoWorseThanADeadNode(t *testing.T) {
	inWard(t, 5, func(w ward) {
		sick := w.members[2]
		sick.stallDisk(true)
		defer sick.stallDisk(false)
		var writes sync.WaitGroup
		for i := range 40 { // some wait in the queue of the sick node when it notices
			writes.Go(func() { w.expect(w.members[i%5], fmt.Sprint("PUT /kv/b/early", i), "v", 2*time.Second, 204, "") })
			time.Sleep(10 * time.Millisecond)
		}
		writes.Wait()
		for i := range 20 {
			w.expect(w.members[i%5], fmt.Sprint("PUT /kv/b/k", i, "?w=all"), "v", atOnce, 204, "")
		}
	})
}

func TestSlowDisksRefuseNoWrite(t *testing.T) {
	for _, nodes := range []int{1, 3, 5} {
		inWard(t, nodes, func(w ward) {
			for _, m := range w.members {
				m.set(func() { m.tail, m.stalls, m.slow = 1, 1500*time.Millisecond, 3*time.Second })
			}
			w.observer.Timeout = time.Minute
			var writes sync.WaitGroup
			for i := range 100 {
				writes.Go(func() {
					w.expect(w.members[i%nodes], fmt.Sprint("PUT /kv/b/k", i, "?timeout=9s"), "v", time.Minute, 204, "")
				})
				time.Sleep(100 * time.Millisecond)
			}
			for _, m := range w.members {
				w.expect(m, "GET /readyz", "", atOnce, 200, "degraded: disk stalled")
			}
			writes.Wait()
		})
	}
}

// Other nodes forward writes to a node as soon as it listens, before it is ready.
func TestAClockThatIsWrongFromTheStartErasesNothing(t *testing.T) {
	inWard(t, 5, func(w ward) {
		const keys = 200
		path := func(i int) string { return fmt.Sprint(" /kv/sick-documents/k", i) }
		for i := range keys {
			w.expect(w.members[0], "PUT"+path(i), `{"user":"ann"}`, atOnce, 204, "")
		}
		w.restart(w.members[2], 40*time.Minute)
		for i := range keys {
			timed(t, w.world, w.members[i%5], "PATCH"+path(i), `{"page":"cart"}`) // it may fail, as at any restart
		}
		for i := range keys {
			w.expect(w.members[2], "GET"+path(i), "", atOnce, 200, "ann")
		}
		w.expect(w.members[2], "GET /readyz", "", atOnce, 200, "clock is 40m0s ahead of the cluster's time")
		resp, err := w.observer.Get(w.members[2].url() + "/livez")
		if err != nil {
			t.Fatal(err)
		}
		if date, _ := time.Parse(time.RFC1123, resp.Header.Get("Date")); resp.Body.Close() != nil || time.Since(date).Abs() > 2*time.Second {
			t.Errorf("Date: %v", date)
		}
	})
}

func TestAllClocksJumpWhenALaptopWakes(t *testing.T) {
	for _, nodes := range []int{1, 2, 3} {
		inWard(t, nodes, func(w ward) {
			w.expect(w.members[0], "PUT /kv/sick-plain/before", "v", atOnce, 204, "")
			for _, m := range w.members {
				m.setWrong(8 * time.Hour)
			}
			for _, m := range w.members {
				w.expect(m, "PUT /kv/sick-plain/"+m.name, "v", atOnce, 204, "")
				w.expect(m, "GET /kv/sick-plain/before", "", atOnce, 404, "")
			}
			time.Sleep(time.Minute)
			for _, m := range w.members {
				w.expect(w.members[0], "GET /kv/sick-plain/"+m.name, "", atOnce, 200, "v")
				if _, _, events := timed(t, w.world, m, "GET /cluster/events", ""); strings.Contains(events, "clock") {
					t.Errorf("%s: %s", m.name, events)
				}
			}
		})
	}
}

func TestTwoNodesLiveAndDisagree(t *testing.T) {
	inWard(t, 3, func(w ward) {
		right, wrong := w.members[0], w.members[1]
		w.must(w.members[2].stop())
		w.expect(right, "PUT /kv/sick-plain/k", "v", atOnce, 204, "")
		check := func(rightSays, wrongSays string, status int) {
			t.Helper()
			time.Sleep(15 * time.Second)
			w.expect(right, "GET /readyz", "", atOnce, 200, rightSays)
			w.expect(wrong, "GET /readyz", "", atOnce, 200, wrongSays)
			w.expect(right, "GET /kv/sick-plain/k", "", atOnce, 200, "v")
			w.expect(wrong, "GET /kv/sick-plain/k", "", atOnce, status, "")
		}
		wrong.setWrong(time.Hour) // the node has seen the jump
		check("ok", "clock contradicted", 200)
		w.restart(wrong, time.Hour) // it takes the time of the node that was confirmed
		check("ok", "clock contradicted", 200)
		w.must(wrong.stop())
		w.restart(right, 0)
		w.must(wrong.start(false)) // now nothing speaks for either clock
		check("time is 1h0m0s behind that of n2", "clock disputed", 404)
		w.must(w.members[2].start(false))
		check("ok", "clock contradicted", 200)
	})
}

// A lock expires by the clocks of a majority, so one fast clock must not hide it from a listing.
func TestAFastClockHidesNoStrongKey(t *testing.T) {
	inWard(t, 3, func(w ward) {
		fast := w.members[2]
		w.expect(w.members[0], "PUT /kv/sick-strong/lock?ttl=10s", "held", atOnce, 204, "")
		fast.setWrong(1900 * time.Millisecond) // too little to be corrected
		time.Sleep(9 * time.Second)
		w.expect(fast, "GET /kv/sick-strong", "", atOnce, 200, `"lock"`)
		time.Sleep(2 * time.Second)
		w.expect(fast, "GET /kv/sick-strong", "", atOnce, 200, `"keys":[]`)
	})
}

func TestAFeedDoesNotWaitForAPeerThatFailedLately(t *testing.T) {
	inWard(t, 3, func(w ward) {
		asked, shaky := w.members[0], w.members[2]
		w.must(w.makeBucket("fed", `{"changes":"2h"}`))
		away := w.cutter((&strike{w: w.world}).around(shaky, false))
		away(true)
		w.expect(asked, "PUT /kv/fed/k", "v", atOnce, 204, "")
		time.Sleep(3 * time.Second)
		away(false)
		time.Sleep(3 * time.Second)
		w.expect(asked, "PUT /kv/fed/k?w=3", "v", atOnce, 204, "") // it still gets its copies
		away(true)
		defer away(false)
		w.expect(asked, "GET /changes/fed", "", atOnce, 200, `"k"`)
		w.expect(asked, "GET /kv/fed", "", atOnce, 200, `"k"`)
	})
}

// A listing cancels its call to a shaky member once the others have answered. If that counted as an answer, steady listings would hide
// an absence. The member's probation would then end before its next absence, and writes would be forwarded to it.
func TestListingsDoNotHideAnAbsence(t *testing.T) {
	inWard(t, 5, func(w ward) {
		asked := w.members[0]
		away := w.cutter((&strike{w: w.world}).around(w.members[2], false))
		absence := func(client func(put string)) {
			var clients sync.WaitGroup
			defer clients.Wait()
			away(true)
			defer away(false)
			for range 30 { // a suspicion takes 1.5 s from the first write that goes to the member
				put := fmt.Sprint("PUT /kv/b/k", w.since().Milliseconds())
				clients.Go(func() { client(put) })
				time.Sleep(100 * time.Millisecond)
			}
		}
		absence(func(put string) { timed(t, w.world, asked, put, "v") }) // the nodes do not know the member yet, so a write may fail
		for range 8 {
			time.Sleep(peer.Probation * 2 / 3)
			absence(func(put string) {
				w.expect(asked, put, "v", prompt, 204, "")
				for _, m := range w.members {
					if m != w.members[2] {
						w.expect(m, "GET /kv/empty", "", prompt, 200, "")
					}
				}
			})
		}
	})
}

// TestSickSchedules runs DUNLIN_SCHEDULES schedules that have one sick node at a time.
func TestSickSchedules(t *testing.T) {
	tier.Search(t, "DUNLIN_SCHEDULES")
	runSchedules(t, func(p Plan) bool { return p.strength["sick"] > 0 })
}

// A node that returns does not know by itself that the others prefer another coordinator. Two coordinators would outvote each other.
func TestAllNodesChooseOneCoordinatorAfterACut(t *testing.T) {
	inWard(t, 3, func(w ward) {
		away := w.cutter((&strike{w: w.world}).around(w.members[0], false))
		away(true)
		for _, m := range w.members {
			timed(t, w.world, m, "PUT /kv/sick-plain/k?timeout=1s", "v")
		}
		time.Sleep(2 * time.Second)
		away(false)
		time.Sleep(10 * time.Second)
		var writers sync.WaitGroup
		for i := range 27 {
			writers.Go(func() {
				for range 10 {
					w.expect(w.members[i%3], fmt.Sprint("PUT /kv/sick-strong/hot", i/6), "v", time.Second, 204, "")
				}
			})
		}
		writers.Wait()
	})
}

// The sick node answers a listing from memory, as fast as the others, and lacks the keys.
func TestAListingCountsASickDiskLast(t *testing.T) {
	inWard(t, 5, func(w ward) {
		w.members[2].stallDisk(true)
		defer w.members[2].stallDisk(false)
		time.Sleep(3 * time.Second)
		const keys = 20
		for i := range keys {
			w.expect(w.members[0], fmt.Sprint("PUT /kv/b/x", i, "?w=all"), "v", atOnce, 204, "")
		}
		for i := range 25 {
			if _, _, page := timed(t, w.world, w.members[i%5], "GET /kv/b?r=1", ""); strings.Count(page, `"x`) != keys {
				t.Fatalf("at %s: %s", w.members[i%5].name, page)
			}
		}
	})
}

// The first change reaches the node before it has noticed the stall.
func TestAChangeThatHangsHoldsUpNoLaterOne(t *testing.T) {
	for _, first := range []string{`{"ttl":"1h"}`, `{"changes":"2h"}`} {
		inWard(t, 3, func(w ward) {
			well, sick := w.members[0], w.members[2]
			sick.stallDisk(true)
			w.expect(well, "PUT /buckets/a", first, 2*time.Second, 200, "")
			time.Sleep(time.Second)
			w.expect(well, "PUT /buckets/a", `{"ttl":"3h"}`, atOnce, 200, "")
			w.expect(well, "PUT /buckets/b", `{"changes":"4h"}`, atOnce, 200, "")
			w.expect(sick, "GET /buckets/b", "", atOnce, 200, `"4h`)
			sick.stallDisk(false)
			time.Sleep(10 * time.Second)
			w.must(errors.Join(well.stop(), w.members[1].stop()))
			w.restart(sick, 0)
			time.Sleep(10 * time.Second)
			w.expect(sick, "GET /buckets/a", "", atOnce, 200, `"3h`) // it has stored the latest change meanwhile
		})
	}
}

// A bucket that is becoming strong serves nothing, also to a backup.
func TestNoBucketBeginsToBecomeStrongWhileADiskHangs(t *testing.T) {
	inWard(t, 3, func(w ward) {
		const strong = `{"consistency":"strong"}`
		well, sick := w.members[0], w.members[2]
		sick.stallDisk(true)
		time.Sleep(3 * time.Second)
		for _, m := range []*member{well, sick} {
			w.expect(m, "PUT /buckets/s?timeout=2s", strong, 3*time.Second, 409, "repair the disk of n3")
		}
		w.expect(well, "GET /kv/s", "", atOnce, 200, "")
		time.AfterFunc(time.Second, func() { sick.stallDisk(false) }) // a disk that is only slow refuses nothing
		w.expect(well, "PUT /buckets/s?timeout=3s", strong, 4*time.Second, 202, `"strong"`)
	})
}
