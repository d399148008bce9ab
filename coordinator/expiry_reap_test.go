package coordinator

import (
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/model/session"
	"github.com/dunlindb/dunlin/internal/proof/tier"
	"github.com/dunlindb/dunlin/vclock"
)

// A value with a ttl has replaced another one on two of three primaries. While slow reads and listings are under way, it reaches the third, expires,
// and is reaped one node at a time. Nobody may show the replaced value, nor miss the later one while it lives.
func TestExpiryDuringReapRounds(t *testing.T) {
	answered, failed := 0, 0
	for seed := range tier.Seeds(1500) {
		synctest.Test(t, func(t *testing.T) {
			a, f := expiryDuringReaping(t, seed)
			answered, failed = answered+a, failed+f
		})
	}
	t.Logf("%d answers, %d errors", answered, failed)
}

func expiryDuringReaping(t *testing.T, seed uint64) (answered, failed int) {
	rnd, net := rand.New(rand.NewPCG(seed, 1)), rand.New(rand.NewPCG(seed, 2))
	ms := func(r *rand.Rand, n int) time.Duration { return time.Duration(r.IntN(n)) * time.Millisecond }
	w := newWorld(t, 5)
	defer w.close()
	own, _ := w.primaries("k")
	lww := seed%2 == 0
	old, brief := value("old"), value("brief")
	old.LastWriteWins, brief.LastWriteWins = lww, lww
	first, err := w.put(own[1], PutRequest{Key: "k", Write: old, W: 3})
	if err != nil {
		t.Fatal(err)
	}
	w.setFault(func(_, to int, e string) *fault { return &fault{Lost: e == EndpointMerge && to == own[0].index} })
	expiry := time.Now().Add(ms(rnd, 400) + time.Millisecond)
	brief.Expiry, brief.Context = expiry.UnixMilli(), first.Object.Answer(0, lww).Context
	res, err := w.put(own[1], PutRequest{Key: "k", Write: brief})
	if err != nil {
		t.Fatal(err)
	}
	seen := session.Session{}.With(session.Session{}.After(session.Answer{Key: keyOf("k"), Object: res.Object, Late: res.Late}))
	w.setFault(func(int, int, string) *fault {
		return &fault{Delay: ms(net, 2) * time.Duration(net.IntN(900)), Broken: net.IntN(20) == 0}
	})
	var all sync.WaitGroup
	var mu sync.Mutex
	for i := range 9 {
		n, wait := w.nodes[rnd.IntN(5)], ms(rnd, 600)
		all.Go(func() {
			time.Sleep(wait)
			var shown []string
			var err error
			if i%3 == 0 {
				var page ListPage
				page, err = n.c.List(t.Context(), ListRequest{Bucket: "b", Limit: 10, R: 2, LastWriteWins: lww})
				if began := time.UnixMilli(int64(res.Object.Siblings[0].Stamp.Millis())).Add(wait); len(page.Keys) > 0 && began.After(expiry) {
					t.Errorf("seed %d: a listing that began after the expiry has the key", seed)
				}
				for range page.Keys {
					shown = append(shown, "brief")
				}
			} else {
				req := GetRequest{Bucket: "b", Key: "k", R: 2, Sloppy: true, LastWriteWins: lww}
				if i%3 == 1 {
					req.R, req.Seen, req.Hears = 1, seen.Of(keyOf("k")), session.One
				}
				var got GetResult
				if got, err = n.c.Get(t.Context(), req); got.Degraded {
					return
				}
				for _, s := range got.Object.Answer(time.Now().UnixMilli(), lww).Live {
					shown = append(shown, string(s.Value))
				}
			}
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				failed++
				return
			}
			answered++
			if slices.Contains(shown, "old") || len(shown) == 0 && time.Now().Before(expiry) {
				t.Errorf("seed %d, request %d shows %q", seed, i, shown)
			}
		})
	}
	k := own[0].key("k")
	time.Sleep(ms(rnd, 400))
	later, _ := own[1].Get(k)
	if _, err := own[0].Merge(t.Context(), k, later.Object, replica.MergeOptions{}); err != nil {
		t.Fatal(err)
	}
	time.Sleep(time.Until(expiry))
	each := func(step func(*testNode)) {
		for _, i := range rnd.Perm(5) {
			time.Sleep(ms(rnd, 40))
			w.nodes[i].mu.Lock()
			step(w.nodes[i])
			w.nodes[i].mu.Unlock()
		}
	}
	each(func(n *testNode) { n.rounds[k.Partition]++ })
	each(func(n *testNode) { delete(n.records, k) })
	all.Wait()
	time.Sleep(time.Minute)
	for _, n := range own {
		if c, _ := n.Get(k); slices.ContainsFunc(c.Object.Siblings, func(s vclock.Sibling) bool { return string(s.Value) == "old" }) {
			t.Errorf("seed %d: a replica holds the replaced value again", seed)
		}
	}
	return answered, failed
}
