package sim

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/tier"
)

// withRegions runs a test on a ready cluster with so many members in each of the three regions.
func withRegions(t *testing.T, seed uint64, members int, test func(*testing.T, *world)) {
	t.Helper()
	tier.SkipRace(t, "it mostly waits")
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(Plan{
			Seed: seed, Nodes: 3 * members, Regions: slices.Repeat(allRegions, members), Zones: 1, Parts: 8,
			NetFaults: netFaults{least: 100 * time.Microsecond, most: 300 * time.Microsecond},
		}, slog.New(slog.DiscardHandler))
		defer func() {
			if err := w.close(); err != nil || len(w.history.Breaches) > 0 {
				t.Error(err, w.history.Breaches)
			}
		}()
		if err := errors.Join(w.startAll(), w.ready()); err != nil {
			t.Fatal(err)
		}
		test(t, w)
	})
}

// localLimit is less than the way to the nearest other region, one way.
const localLimit = 30 * time.Millisecond

// resident is a client that sends requests with default quorums to the running nodes of New York in turn.
type resident struct {
	t       *testing.T
	w       *world
	while   string // what happens to the other regions
	asked   int
	keys    int
	session string
}

// ask sends a request such as "GET /kv/b/k". It must be answered in time, in full, with the status, and with the text in its body.
func (r *resident) ask(request, body string, status int, text string, header ...string) http.Header {
	r.t.Helper()
	near := slices.DeleteFunc(r.w.in(nyc), func(m *member) bool { return !m.runs() })
	r.asked++
	m := near[(r.asked+r.keys)%len(near)]
	method, path, _ := strings.Cut(request, " ")
	req, err := http.NewRequest(method, m.url()+path, strings.NewReader(body))
	if err != nil {
		r.t.Fatal(err)
	}
	for pair := range slices.Chunk(header, 2) {
		req.Header.Set(pair[0], pair[1])
	}
	begin := time.Now()
	resp, err := r.w.observer.Do(req)
	if err != nil {
		r.t.Fatalf("%s: %v", r.while, err)
	}
	answer, err := readAll(resp)
	took, degraded := time.Since(begin), resp.Header.Get("Dunlin-Degraded")
	if err != nil || took > localLimit || resp.StatusCode != status || !strings.Contains(answer, text) || degraded != "" {
		r.t.Fatalf("%s: %s at %s after %v: %d %.400s, took %v, degraded %q, %v; want %d %s",
			r.while, request, m.name, r.w.since(), resp.StatusCode, answer, took, degraded, err, status, text)
	}
	return resp.Header
}

// inSession writes a new key in the client's session, and reads it.
func (r *resident) inSession() {
	r.keys++
	path := fmt.Sprint("/kv/session/", r.keys)
	r.session = r.ask("PUT "+path, "mine", 204, "", "Dunlin-Session", r.session).Get("Dunlin-Session")
	r.session = r.ask("GET "+path, "", 200, "mine", "Dunlin-Session", r.session).Get("Dunlin-Session")
}

// errands lists what clients do, each on a new key.
func (r *resident) errands() []func(key string) {
	return []func(string){
		func(key string) {
			r.ask("PUT /kv/plain/"+key, "one", 204, "")
			context := r.ask("GET /kv/plain/"+key, "", 200, "one").Get("Dunlin-Context")
			r.ask("GET /kv/plain?prefix="+key, "", 200, key)
			r.ask("DELETE /kv/plain/"+key, "", 204, "", "Dunlin-Context", context)
			r.ask("GET /kv/plain/"+key, "", 404, "")
		},
		func(key string) {
			r.ask("PUT /kv/plain/"+key, "once", 204, "", "Idempotency-Key", key)
			r.ask("PUT /kv/plain/"+key, "once", 204, "", "Idempotency-Key", key)
			r.ask("GET /kv/plain/"+key, "", 200, "once")
			r.ask("DELETE /kv/plain/"+key, "", 204, "")
		},
		func(key string) {
			r.ask("POST /kv/counter/"+key+"?add=7", "", 200, "7", "Idempotency-Key", key)
			r.ask("POST /kv/counter/"+key+"?add=7", "", 200, "7", "Idempotency-Key", key)
			r.ask("POST /kv/counter/"+key+"?add=2", "", 200, "9")
		},
		func(key string) {
			r.ask("POST /kv/set/"+key, `{"add":["a","b"]}`, 204, "")
			r.ask("POST /kv/set/"+key, `{"remove":["a"]}`, 204, "")
			r.ask("GET /kv/set/"+key, "", 200, `["b"]`)
			r.ask("PATCH /kv/document/"+key, `{"a":1}`, 204, "")
			r.ask("GET /kv/document/"+key, "", 200, `{"a":1}`)
		},
		func(key string) {
			r.ask("PUT /kv/plain/"+key, "first", 204, "", "If-None-Match", "*")
			r.ask("PUT /kv/plain/"+key, "again", 412, "", "If-None-Match", "*")
			tag := r.ask("GET /kv/plain/"+key, "", 200, "first").Get("ETag")
			r.ask("PUT /kv/plain/"+key, "second", 204, "", "If-Match", tag)
			r.ask("PUT /kv/plain/"+key+"?replace=true", "third", 204, "")
		},
		func(key string) {
			r.ask("POST /batch", fmt.Sprintf(`{"op":"put","bucket":"plain","key":%q,"value":"batched"}`, key), 200, `"status":204`)
			r.ask("POST /batch", fmt.Sprintf(`{"op":"get","bucket":"plain","key":%q}`, key), 200, "batched")
		},
		func(string) { r.inSession() },
	}
}

// work runs the errands in turn for some time.
func (r *resident) work(while string, d time.Duration) {
	r.while = while
	errands := r.errands()
	for i, end := 0, time.Now().Add(d); time.Now().Before(end); i++ {
		r.keys++
		errands[i%len(errands)](fmt.Sprintf("k%05d", r.keys))
		time.Sleep(400 * time.Millisecond)
	}
}

// endure works while the links to the other regions are slow or cut.
func (r *resident) endure() {
	r.w.stretch(12)
	r.work("links are slow", 10*time.Second)
	r.w.stretch(1)
	out, in := r.w.border(nyc)
	for _, cut := range []struct {
		name  string
		links []link
	}{{"cut off", slices.Concat(out, in)}, {"nothing gets out", out}, {"nothing comes in", in}} {
		for _, length := range []time.Duration{3 * time.Second, 6 * time.Second, 15 * time.Second} {
			heal := r.w.cut(cut.links...)
			r.work(fmt.Sprintf("%s for %v", cut.name, length), length)
			heal()
			r.work(fmt.Sprintf("after: %s for %v", cut.name, length), 5*time.Second)
		}
	}
}

func newResident(t *testing.T, w *world) *resident {
	t.Helper()
	for _, kind := range []string{"counter", "set", "document"} {
		if err := w.makeBucket(kind, `{"type":"`+kind+`"}`); err != nil {
			t.Fatal(err)
		}
	}
	return &resident{t: t, w: w, session: "new"}
}

func (w *world) crashAll(ms ...*member) {
	for _, m := range ms {
		w.breach(m.crash(true))
	}
}

func TestLocalRequestsWaitForNoOtherRegion(t *testing.T) {
	tier.Heavy(t)
	withRegions(t, 1, 4, func(t *testing.T, w *world) {
		r := newResident(t, w)
		r.work("all is well", 4*time.Second)
		r.endure()
		w.crashAll(slices.Concat(w.in(london), w.in(tokyo))...)
		r.work("the other regions are dead", 15*time.Second)
		for range 200 {
			r.inSession()
		}
	})
}

// Far nodes declare near ones dead during a cut. With one near node really down, such a rumour must not cost the quorum.
func TestLocalRequestsWithANearNodeDown(t *testing.T) {
	tier.Heavy(t)
	withRegions(t, 2, 4, func(t *testing.T, w *world) {
		r := newResident(t, w)
		w.breach(w.in(nyc)[3].crash(false))
		time.Sleep(10 * time.Second)
		r.endure()
		w.crashAll(w.in(tokyo)...)
		r.work("a region is dead", 15*time.Second)
	})
}

// Hints for a whole region would multiply the writes of all others.
func TestARegionThatIsAwayGetsNoHints(t *testing.T) {
	withRegions(t, 3, 4, func(t *testing.T, w *world) {
		r := newResident(t, w)
		w.crashAll(w.in(tokyo)...)
		r.work("a region is dead", 30*time.Second)
		for _, m := range slices.Concat(w.in(nyc), w.in(london)) {
			var doc struct{ Hints int }
			if err := w.getJSON(m, "/cluster/handoff", &doc); err != nil || doc.Hints > 0 {
				t.Errorf("%s holds %d hints, %v", m.name, doc.Hints, err)
			}
		}
	})
}

// A node in a dropped region forwards its writes. The coordinator's own majority would not meet the reads of that node.
func TestARegionWithoutCopiesNeedsAMajorityOfAll(t *testing.T) {
	withRegions(t, 4, 3, func(t *testing.T, w *world) {
		m := w.in(tokyo)[0]
		if w.ask(m, 10*time.Second, "drop-region/"+tokyo) == 0 {
			t.Fatal(w.history.Notes)
		}
		if err := w.finishChanges(); err != nil {
			t.Fatal(err)
		}
		if _, err := call(w.observer, "PUT", m.url()+"/kv/b/k?timeout=2s", "v"); err != nil {
			t.Fatal(err)
		}
		out, _ := w.border(london)
		defer w.cut(slices.DeleteFunc(out, func(l link) bool { return slices.Contains(names(w.in(tokyo)), l.to) })...)()
		if status, body, err := exchange(w.observer, "PUT", m.url()+"/kv/b/k?timeout=2s", "v"); status < 503 {
			t.Errorf("a coordinator reaches three of six primaries: %d %s %v", status, body, err)
		}
	})
}

func (w *world) getJSON(m *member, path string, into any) error {
	body, err := get(w.observer, m.url()+path)
	if err != nil {
		return err
	}
	return json.Unmarshal([]byte(body), into)
}

// TestRegionSchedules is TestSchedules for those with regions. It runs only if DUNLIN_SCHEDULES is set.
func TestRegionSchedules(t *testing.T) {
	tier.Search(t, "DUNLIN_SCHEDULES")
	runSchedules(t, func(p Plan) bool { return len(p.Regions) > 0 })
}
