package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/tier"
)

// lagWitness writes in New York, and compares the lag that New York reports with what far primaries hold.
type lagWitness struct {
	t       *testing.T
	w       *world
	rnd     *rand.Rand
	mu      sync.Mutex
	acked   []time.Time    // of each key, by its number
	checked map[string]int // by region: how many keys it was seen to hold
	longest time.Duration  // lag that was reported
}

// write writes new keys until stop is closed. A key whose write fails is written again.
func (l *lagWitness) write(stop <-chan struct{}) {
	near := l.w.in(nyc)
	for i, key := 0, 0; ; i++ {
		select {
		case <-time.After(700 * time.Millisecond):
		case <-stop:
			return
		}
		if _, err := call(l.w.observer, "PUT", fmt.Sprintf("%s/kv/lag/%d?timeout=1s", near[i%len(near)].url(), key), "v"); err == nil {
			l.mu.Lock()
			l.acked, key = append(l.acked, time.Now()), key+1
			l.mu.Unlock()
		}
	}
}

// check asks one near node for the lags, and looks at the keys that have become older than them.
func (l *lagWitness) check() {
	var overview struct {
		Regions []struct {
			Name string
			Lag  *float64 `json:"lag_seconds"`
		}
	}
	near := l.w.in(nyc)
	asked, via := time.Now(), near[l.rnd.IntN(len(near))]
	if l.w.getJSON(via, "/cluster/overview", &overview) != nil {
		return
	}
	l.mu.Lock()
	acked := slices.Clone(l.acked)
	l.mu.Unlock()
	for _, r := range overview.Regions {
		if r.Lag == nil {
			continue
		}
		lag := time.Duration(*r.Lag * float64(time.Second))
		l.longest = max(l.longest, lag)
		for key := l.checked[r.Name]; key < len(acked) && asked.Sub(acked[key]) > lag; key++ {
			if lacking := l.lacking(r.Name, key); len(lacking) > 0 {
				l.t.Errorf("after %v, %s reports a lag of %v for %s, but %v lack key %d, which is %v old",
					l.w.since(), via.name, lag, r.Name, lacking, key, asked.Sub(acked[key]))
			}
			l.checked[r.Name]++
		}
	}
}

// lacking names the running primaries of a region that do not hold a key. It asks member after member until each primary was
// heard, because some may be isolated. The questions wait for no other region.
func (l *lagWitness) lacking(region string, key int) (lacking []string) {
	members, heard := l.w.in(region), map[string]bool{}
	for _, m := range members {
		var doc struct {
			Replicas []struct {
				Node, Role, Error string
				Copy              struct{ Found bool }
			}
		}
		if heard[m.name] || !m.runs() || l.w.getJSON(m, fmt.Sprintf("/cluster/explain/lag/%d?timeout=5ms", key), &doc) != nil {
			continue
		}
		for _, r := range doc.Replicas {
			if r.Error != "" || heard[r.Node] || !slices.Contains(names(members), r.Node) {
				continue
			}
			if heard[r.Node] = true; r.Role == "primary" && !r.Copy.Found {
				lacking = append(lacking, r.Node)
			}
		}
	}
	return lacking
}

// At random moments among cuts and crashes, far primaries hold every local write that is older than the reported lag.
// DUNLIN_SEED and DUNLIN_SCHEDULES choose other seeds, and more.
func TestTheLagIsTrue(t *testing.T) {
	tier.Heavy(t)
	first := number(t, "DUNLIN_SEED", 1)
	for seed := first; seed < first+number(t, "DUNLIN_SCHEDULES", 2); seed++ {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) { withRegions(t, seed, 3+int(seed%2), witnessLag) })
	}
}

func witnessLag(t *testing.T, w *world) {
	l := &lagWitness{t: t, w: w, rnd: rand.New(rand.NewPCG(w.plan.Seed, 5)), checked: map[string]int{}}
	w.plan.Length, w.plan.Gap, w.plan.AtOnce = 100*time.Second, 10*time.Second, 2
	w.plan.strength = map[string]int{"regioncut": 3, "shortcuts": 1, "slowlinks": 1, "stray": 1, "isolate": 1, "oneway": 1, "crash": 3, "reset": 1}
	stop := make(chan struct{})
	var all sync.WaitGroup
	all.Go(func() { l.write(stop) })
	all.Go(func() {
		defer close(stop)
		time.Sleep(30 * time.Second)
		heal := w.cut((&strike{w: w}).around(w.in(tokyo)[0], false)...) // one far primary alone falls behind
		time.Sleep(40 * time.Second)
		heal()
		w.strike()
	})
	err := w.until(20*time.Minute, "all keys checked", func() error {
		time.Sleep(time.Duration(l.rnd.Int64N(int64(2 * time.Second))))
		l.check()
		select {
		case <-stop:
			if all.Wait(); min(l.checked[london], l.checked[tokyo]) == len(l.acked) {
				return nil
			}
		default:
		}
		return fmt.Errorf("only %v", l.checked)
	})
	all.Wait()
	if err != nil || len(l.acked) < 50 {
		t.Errorf("%d writes: %v", len(l.acked), err)
	}
	t.Logf("%d writes, faults %v, lags to %v, %v in all", len(l.acked), w.counted(), l.longest, w.since())
	if t.Failed() {
		t.Log(w.history.Notes)
	}
}
