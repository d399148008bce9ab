package api

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/api/apitest"
	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/coordinator"
	"github.com/dunlindb/dunlin/internal/catalog/buckets"
	"github.com/dunlindb/dunlin/internal/kv/undelivered"
	"github.com/dunlindb/dunlin/internal/model/quorum"
	"github.com/dunlindb/dunlin/internal/model/session"
)

func newRegionalWorld(t *testing.T, sizes ...int) *world {
	w := newWorld(t, Options{})
	w.Cluster.Current, w.Cluster.AllAlive = apitest.InRegions(t, sizes...), true
	return w
}

func (k *replicaKV) lastGet() coordinator.GetRequest { return k.gets[len(k.gets)-1] }

func (k *replicaKV) lastList() coordinator.ListRequest { return k.lists[len(k.lists)-1] }

func TestWordsOfRegions(t *testing.T) {
	one, three := newWorld(t, Options{}), newRegionalWorld(t, 3, 3, 3)
	for query, want := range map[string]int{
		"": quorum.Local, "w=local": quorum.Local, "w=EACH": quorum.Each, "w=quorum": quorum.Majority, "w=all": quorum.All, "w=2": 2,
	} {
		for i, w := range []*world{one, three} {
			w.put("/kv/b/k?replace=true&"+query, "v")
			if put := w.kv.lastPut(); put.W != want || put.R != quorum.Local || w.kv.lastGet().R != quorum.Local {
				t.Errorf("%q in world %d: w=%d r=%d, and the read before it has r=%d", query, i, put.W, put.R, w.kv.lastGet().R)
			}
		}
	}
	three.want(200, "POST", "/batch?w=each", `{"op":"put","bucket":"b","key":"j","value":"v"}`, "Content-Type", "application/x-ndjson")
	if put := three.kv.lastPut(); put.Key != "j" || put.W != quorum.Each {
		t.Errorf("a batch: %+v", put)
	}
	one.want(400, "GET", "/kv/b/k?r=each", "")
}

func TestLimitsOfQuorumsInRegions(t *testing.T) {
	w := newRegionalWorld(t, 3, 3, 3)
	for query, want := range map[string]string{
		"w=9&pw=9":    "",
		"pw=3&dw=2":   "",
		"w=each&dw=6": "",
		"w=10":        "N=9",
		"w=near":      "one, local, each, quorum or all",
		"r=each":      "each is only for writes",
		"pw=4":        "w=local counts only the primaries of this region",
		"dw=3":        "from 0 to 2",
		"w=each&dw=7": "from 0 to 6",
	} {
		if rec := w.do("PUT", "/kv/b/k?replace=true&"+query, "v"); (rec.Code == 400) != (want != "") || !strings.Contains(rec.Body.String(), want) {
			t.Errorf("%s: %d %s", query, rec.Code, rec.Body)
		}
	}
	w.want(200, "GET", "/kv/b?pr=3", "")
	if l := w.kv.lastList(); l.R != quorum.Local || l.PR != 3 {
		t.Errorf("a listing with pr=3 is not local: %+v", l)
	}
}

// A quorum of all primaries can miss a write that only one region's majority holds.
func TestReadsThatMeetEveryLocalWrite(t *testing.T) {
	for _, c := range []struct {
		sizes []int
		r     int
	}{{[]int{3, 3, 3}, 8}, {[]int{3, 4}, 5}, {[]int{3, 1}, quorum.All}, {[]int{3}, quorum.Majority}} {
		w := newRegionalWorld(t, c.sizes...)
		w.put("/kv/b/k", "v")
		w.want(200, "GET", "/kv/b/k?max_staleness=1s", "")
		if got := w.kv.lastGet().R; got != c.r {
			t.Errorf("regions of %v: max_staleness reads r=%d, want %d", c.sizes, got, c.r)
		}
	}
	w := newRegionalWorld(t, 3, 3, 3)
	w.put("/kv/b/k", "v")
	w.want(200, "DELETE", "/buckets/b", "")
	if put := w.kv.lastPut(); w.kv.lastList().R != quorum.All || put.R != 8 || put.W != quorum.Each {
		t.Errorf("a drop lists with r=%d, and deletes with r=%d w=%d", w.kv.lastList().R, put.R, put.W)
	}
	w.handler.api.deps.Hints = &shakyCluster{found: undelivered.Result{Silent: true}}
	if w.want(200, "DELETE", "/buckets/b", ""); w.kv.lastList().R != 8 {
		t.Errorf("with a member down, a drop lists with r=%d", w.kv.lastList().R)
	}
}

func TestALongSessionStaysInItsRegion(t *testing.T) {
	for _, conflict := range []string{"siblings", "lww"} {
		w := newRegionalWorld(t, 3, 3, 3)
		w.want(200, "PUT", "/buckets/b", `{"conflict":"`+conflict+`"}`)
		text := "all=1"
		for i := range 200 {
			h := w.want(204, "PUT", fmt.Sprint("/kv/b/k", i), "v", headerSession, text).Header()
			if text = h.Get(headerSession); len(text) > 1400 {
				t.Fatalf("%s: a session of %d bytes", conflict, len(text))
			}
		}
		for key, names := range map[string]int{"k0": 0, "k165": 1, "k199": 1} {
			w.want(200, "GET", "/kv/b/"+key, "", headerSession, text)
			if got := w.kv.lastGet(); got.R != quorum.Local || got.Hears != session.One || len(got.Seen) != names {
				t.Errorf("%s: the read of %s is %+v", conflict, key, got)
			}
		}
	}
}

// Clients send their cookies in any order, here by name.
func TestCookiesOfARegionalSessionKeepTheLatestWrites(t *testing.T) {
	w, jar := newRegionalWorld(t, 3, 3), map[string]string{cookieSession: "1"}
	do := func(status int, method, target, body string) {
		var cookies []string
		for _, name := range slices.Sorted(maps.Keys(jar)) {
			cookies = append(cookies, name+"="+jar[name])
		}
		for _, c := range w.want(status, method, target, body, "Cookie", strings.Join(cookies, "; ")).Result().Cookies() {
			if jar[c.Name] = c.Value; c.MaxAge < 0 {
				delete(jar, c.Name)
			}
		}
	}
	for i := range 200 {
		do(204, "PUT", fmt.Sprint("/kv/b/k", i), "v")
	}
	if len(jar) > 70 {
		t.Errorf("%d cookies", len(jar))
	}
	for i := 140; i < 200; i++ {
		if do(200, "GET", fmt.Sprint("/kv/b/k", i), ""); len(w.kv.lastGet().Seen) != 1 {
			t.Fatalf("write %d is forgotten", i)
		}
	}
}

// The session's write is on all but two primaries, so any three would show it. But they could miss another client's local write.
func TestAListingInASessionMeetsLocalWrites(t *testing.T) {
	w := newRegionalWorld(t, 3, 3, 3)
	text := w.do("PUT", "/kv/b/k?w=1", "v", headerSession, "new").Header().Get(headerSession)
	w.want(200, "GET", "/kv/b", "", headerSession, text)
	if got := w.kv.lastList(); got.R != quorum.Local || got.AtLeast != 3 {
		t.Errorf("%+v", got)
	}
}

func TestWordsCountAmongThePrimariesOfTheQuorum(t *testing.T) {
	a := &api{opt: Options{}.withDefaults()}
	for query, want := range map[string]int{
		"": 0, "pr=one": 1, "pr=quorum": 2, "pr=all": 3, "r=1&pr=quorum": 5, "r=1&pr=all": 9, "r=1&pr=local": 2,
	} {
		q, _ := web.ParseQuery(query, readParams)
		if c, p := a.reading(q, buckets.Properties{}, replicas{quorum.Replicas{N: 9, Next: 9, Near: 3}}); p != nil || c.prCount != want {
			t.Errorf("%s asks for %d primaries, want %d: %+v", query, c.prCount, want, p)
		}
	}
}
