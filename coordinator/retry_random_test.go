package coordinator

import (
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/tier"
	"github.com/dunlindb/dunlin/vclock"
)

// Requests go through up to three nodes at once, among stalls and lost or late messages. Quorums are strict, and clocks agree. In a siblings bucket, what
// an acknowledged write had read stays replaced, and an acknowledged value goes only by a write that had read it. Under lww, a value does not win over a
// write that began after it was acknowledged.
func TestRandomRetries(t *testing.T) {
	type op struct {
		req         PutRequest
		saw         map[string]bool
		began, done time.Time
	}
	for seed := range tier.Seeds(128) {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 4)
			defer w.close()
			lww := seed%2 == 1
			k := newBusyKey(w, lww, int(seed))
			if seed%4 >= 2 {
				k.update(k.own[0], 58+int(seed/4%8))
			}
			var mu sync.Mutex
			rnd := rand.New(rand.NewPCG(seed, 7))
			n := func(n int) int { mu.Lock(); defer mu.Unlock(); return rnd.IntN(n) }
			ms := func(most int) time.Duration { return time.Duration(n(most)) * time.Millisecond }
			w.setFault(func(int, int, string) *fault {
				return [10]*fault{{Lost: true}, {Broken: true}, {Down: true}, {Delay: ms(900)}, {Delay: ms(200)}}[n(10)]
			})
			for _, x := range w.nodes {
				x.minting = func() { time.Sleep(time.Duration(n(3)/2) * ms(1200)) }
			}
			var ops []*op
			var clients sync.WaitGroup
			for range 3 {
				clients.Go(func() {
					for range 3 {
						time.Sleep(ms(300) + 2*time.Millisecond)
						got, err := w.get(w.nodes[n(4)], "k", 2)
						if err != nil {
							continue
						}
						o := &op{saw: map[string]bool{}, began: time.Now()}
						for _, v := range values(got.Object) {
							o.saw[v] = true
						}
						mu.Lock()
						o.req = k.request(got.Object.Answer(time.Now().UnixMilli(), lww).Context)
						if lww {
							o.req.Write.Context = vclock.Context{}
						}
						ops = append(ops, o)
						mu.Unlock()
						answered := make(chan struct{}, 3)
						for i := range 3 {
							clients.Go(func() {
								time.Sleep(time.Duration(i) * ms(400))
								_, err := w.put(w.nodes[n(4)], o.req)
								mu.Lock()
								if err == nil && o.done.IsZero() {
									o.done = time.Now()
								}
								mu.Unlock()
								answered <- struct{}{}
							})
						}
						<-answered
					}
				})
			}
			clients.Wait()
			w.setFault(nil)
			time.Sleep(time.Minute)
			for _, x := range w.nodes {
				got, err := w.get(x, "k", 2)
				if err != nil {
					t.Fatal(err)
				}
				live := map[string]bool{}
				for _, s := range got.Object.Answer(time.Now().UnixMilli(), lww).Live {
					live[string(s.Value)] = true
				}
				for _, o := range ops {
					v, read := string(o.req.Write.Value), false
					for _, p := range ops {
						read = read || p.saw[v]
						later := !lww && p.saw[v] || lww && !o.done.IsZero() && p.began.After(o.done.Add(time.Millisecond))
						if live[v] && later && !p.done.IsZero() {
							t.Errorf("seed %d: %s is shown after %s", seed, v, p.req.Write.Value)
						}
					}
					if !o.done.IsZero() && (!lww && !live[v] && !read || len(live) == 0) {
						t.Errorf("seed %d: %s is lost", seed, v)
					}
				}
			}
		})
	}
}
