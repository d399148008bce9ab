package antientropy

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/tier"
)

// Without clients, round trips and syncs of 10 ms do not keep an exchange from its rate.
func TestExchangesReachTheirRate(t *testing.T) {
	tier.SkipRace(t, "it only measures")
	for _, rate := range []int{16 << 20, 100e6} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, worldOptions{nodes: 2, n: 2, partitions: 4, idle: true, opt: Options{BytesPerSecond: rate}})
			value := strings.Repeat("v", 10<<10)
			for i := range 6000 {
				w.nodes[1].store.write(w.key(i), value, true, false)
			}
			w.nodes[0].store.commit = 10 * time.Millisecond
			w.setFault(func(int, int, string) fault { return fault{Delay: 10 * time.Millisecond} })
			began := time.Now()
			x, err := w.once(0, 1)
			if err != nil || w.difference() != "" {
				t.Fatal(err, w.difference())
			}
			if got := float64(x.moved.BytesIn) / time.Since(began).Seconds(); got < 0.85*float64(rate) || got > 1.1*float64(rate) {
				t.Errorf("%.0f bytes a second, want %d", got, rate)
			}
		})
	}
}
