package antientropy

import (
	"errors"
	"reflect"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/internal/proof/tier"
)

// The scrub finds what sums do not show: a record that vanished, and damage that nobody has read.
func TestScrubFindsSilentLoss(t *testing.T) {
	tier.SkipRace(t, "a scrub takes an hour of the world's time")
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, worldOptions{nodes: 3, partitions: 8})
		for i := range 100 {
			w.writeAll(w.key(i), "v")
		}
		lost, bad := w.key(1), w.key(2)
		w.nodes[0].store.with(lost.Partition, func(p *memPart) {
			delete(p.records, replica.Cursor{Bucket: "b", Key: lost.Key})
			p.order = nil
		})
		w.nodes[1].store.with(bad.Partition, func(p *memPart) { p.records[replica.Cursor{Bucket: "b", Key: bad.Key}].corrupt = true })
		time.Sleep(time.Minute)
		if w.difference() == "" {
			t.Fatal("sums showed it: the test tests nothing")
		}
		w.settle(70 * time.Minute)
		poll.Eventually(w.t, time.Hour, "all partitions are scrubbed", func() bool { return w.nodes[0].s.Status().Scrub.Partitions >= 8 })
		if st := w.nodes[0].s.Status().Scrub; st.Differences != 1 {
			t.Errorf("%+v", st)
		}
	})
}

// memState is a State with one file.
type memState struct {
	mu     sync.Mutex
	data   []byte
	frozen bool // the process is dead: nothing is saved
}

func (m *memState) Load(string) ([]byte, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.data, nil
}

func (m *memState) Save(_ string, data []byte) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.frozen {
		m.data = data
	}
	return nil
}

// scrubbing returns a node alone, whose journal has segments of 4 MiB. It is not started.
func scrubbing(t *testing.T, segments int, opt Options) *testNode {
	n := newWorld(t, worldOptions{nodes: 1, n: 1, partitions: 8, idle: true, opt: opt}).nodes[0]
	n.store.journal = slices.Repeat([]int64{4 << 20}, segments)
	return n
}

// kill ends the node without a last save, and makes it anew.
func (n *testNode) kill() {
	synctest.Wait()
	n.state.frozen = true
	n.s.Close()
	n.state.frozen = false
	n.boot(0, Options{})
}

func TestScrubKeepsItsBudget(t *testing.T) {
	for _, c := range []struct{ segments, rate, checks int }{
		{segments: 10, checks: 10},    // one pass, then a rest
		{segments: 1000, checks: 150}, // 1 MiB/s for ten minutes
		{segments: 10_000, checks: 150},
		{segments: 10_000, rate: 8 << 20, checks: 1200},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := scrubbing(t, c.segments, Options{ScrubBytesPerSecond: c.rate})
			n.s.Start()
			time.Sleep(scrubDelay + 10*time.Minute - time.Millisecond)
			n.s.Close()
			if got := len(n.store.checked); got != c.checks {
				t.Errorf("%+v: %d checks", c, got)
			}
		})
	}
}

// A pass takes 400 s, and the node is killed every 100 s. The damage that one start has found in the journal is known to the start
// that checks the partitions.
func TestScrubGetsRoundDespiteRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const segments, life = 100, 100 * time.Second
		n, first := scrubbing(t, segments, Options{}), time.Now()
		n.store.suspect = replica.JournalPlace{Segment: 2, Offset: 77}
		for range 15 {
			n.s.Start()
			time.Sleep(life)
			n.kill()
		}
		if got := slices.Compact(slices.Sorted(slices.Values(n.store.checked))); len(got) != segments || len(n.store.checked) > segments*3/2 {
			t.Errorf("%d checks of %d segments", len(n.store.checked), len(got))
		}
		for p, part := range n.store.parts {
			if part.recounts != 1 || part.suspects[2] != 77 {
				t.Errorf("partition %d: %d checks, suspects %v", p, part.recounts, part.suspects)
			}
		}
		n.s.Start()
		synctest.Wait()
		if age := n.s.scrubAge(); age != time.Since(first).Seconds() {
			t.Errorf("the oldest check is %v s old after %v", age, time.Since(first))
		}
	})
}

func TestScrubAgeCountsOnlyCompletePasses(t *testing.T) {
	for err, want := range map[error]time.Duration{nil: time.Minute, errors.New("a bad table"): 11 * time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			n := scrubbing(t, 1, Options{ScrubEvery: 5 * time.Minute})
			n.store.unreadable = err
			n.state.data = []byte("damaged")
			n.s.Start()
			time.Sleep(11 * time.Minute)
			if age := n.s.scrubAge(); age != want.Seconds() {
				t.Errorf("with error %v: %v s, want %v", err, age, want)
			}
		})
	}
}

func TestScrubEndsWhileTheJournalGrows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := scrubbing(t, 100, Options{})
		n.s.Start()
		for range 600 {
			time.Sleep(time.Second)
			n.store.with(0, func(*memPart) { n.store.journal = append(n.store.journal, 4<<20) })
		}
		time.Sleep(2 * time.Minute)
		if st := n.s.Status().Scrub; st.Partitions != 8 {
			t.Errorf("%+v", st)
		}
	})
}

func FuzzScrubPass(f *testing.F) {
	p := scrubPass{
		checked: time.UnixMilli(1), began: time.UnixMilli(2), failed: true, journal: replica.JournalPlace{Segment: 3, Offset: 4},
		lastSegment: 5, suspects: map[uint32]int64{6: 7}, partition: 8,
	}
	if got, err := decodeScrubPass(p.encode()); err != nil || !reflect.DeepEqual(got, p) {
		f.Fatalf("%+v, %v", got, err)
	}
	f.Add(p.encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		if p, err := decodeScrubPass(b); err == nil {
			if again, err := decodeScrubPass(p.encode()); err != nil || !reflect.DeepEqual(again, p) {
				t.Fatalf("%+v became %+v, %v", p, again, err)
			}
		}
	})
}
