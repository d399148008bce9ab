package sim

import (
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/tier"
)

// expiryWrite is a write of an expiry schedule. Its value is its name, and padding if the value expires within the schedule.
type expiryWrite struct {
	name, path string
	header     http.Header
	brief      bool
	acked      bool
	replaces   []string // the names that its context has shown
}

const padding = 4000

func (x *expiryWrite) value() string {
	if x.brief {
		return x.name + strings.Repeat(" ", padding)
	}
	return x.name + strings.Repeat(" ", 200) // a sweep would take it, too
}

var valueName = regexp.MustCompile(`value-\d+\b`)

// sendWith sends a request with headers. It returns the status 0 if no answer came.
func (w *world) sendWith(m *member, method, path, body string, header http.Header) (status int, _ http.Header, answer string) {
	req, _ := http.NewRequest(method, m.url()+path, strings.NewReader(body))
	req.Header = header.Clone()
	resp, err := w.observer.Do(req)
	if err == nil {
		answer, err = readAll(resp)
	}
	if err != nil {
		return 0, nil, err.Error()
	}
	return resp.StatusCode, resp.Header, answer
}

// Values that expire within seconds are written beside values that stay, among faults. In odd schedules one clock is so fast that
// all values look expired.
func TestExpirySchedules(t *testing.T) {
	tier.Heavy(t)
	for seed := range tier.Seeds(12) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { synctest.Test(t, func(t *testing.T) { expirySchedule(t, seed) }) })
	}
}

func expirySchedule(t *testing.T, seed uint64) {
	p := Plan{
		Seed: seed, Nodes: 3 + int(seed%3), Zones: 1, Parts: 8, Length: 4 * time.Minute, Gap: 5 * time.Second, AtOnce: 3, Reap: 10 * time.Second,
		NetFaults: netFaults{least: time.Millisecond, most: 5 * time.Millisecond}, strength: map[string]int{},
	}
	for _, name := range strings.Fields("crash crash2 restart split oneway isolate handoff late stuck fulldisk baddisk") {
		p.addFault(name, 1)
	}
	w := ward{newWorld(p, slog.New(slog.DiscardHandler)), t}
	defer func() { w.must(w.close()) }()
	if err := errors.Join(w.startAll(), w.ready(), w.makeBucket("lww", `{"conflict":"lww"}`)); err != nil {
		t.Fatal(err)
	}
	buckets := []string{"siblings", "lww"}
	if seed%2 == 1 {
		w.members[0].setWrong(40 * time.Minute)
		buckets = buckets[:1] // a node that starts alone stamps its writes by that clock
	}
	histories := make([][]*expiryWrite, 24)
	var clients sync.WaitGroup
	for i := range histories {
		clients.Go(func() {
			histories[i] = w.writeExpiring(buckets[i%len(buckets)], i, rand.New(rand.NewPCG(seed, uint64(i))))
		})
	}
	clients.Go(func() { // long enough for sweeps on both sides
		time.Sleep(2 * time.Minute)
		defer w.cut((&strike{w: w.world}).around(w.members[seed/2%3], false)...)()
		time.Sleep(3 * time.Minute)
	})
	w.strike()
	clients.Wait()
	w.clear()
	w.must(w.ready())
	time.Sleep(3 * time.Minute)
	for _, writes := range histories {
		w.judgeExpiring(writes)
	}
	if w.sum("dunlin_storage_swept_total", w.members...) == 0 {
		t.Error("nothing was swept")
	}
	if held := w.sum("dunlin_storage_data_bytes", w.members...); seed%2 == 0 && held > float64(3*len(histories)*padding) {
		t.Errorf("the nodes hold %v bytes, which is more than an expired value for each key", held)
	}
}

// writeExpiring writes one key through any node. Under lww it sends each write once, so the order of the writes is known.
func (w ward) writeExpiring(bucket string, key int, r *rand.Rand) (writes []*expiryWrite) {
	path := fmt.Sprintf("/kv/%s/k%d", bucket, key)
	anyNode := func() *member { return w.members[r.IntN(len(w.members))] }
	for end := time.Now().Add(w.plan.Length); time.Now().Before(end); time.Sleep(time.Duration(1+r.IntN(50)) * time.Second) {
		x := &expiryWrite{name: fmt.Sprint("value-", len(writes)), brief: r.IntN(3) > 0, header: http.Header{"Content-Type": {"text/plain"}}}
		if x.path = path + "?w=1&ttl=30m"; x.brief {
			x.path = fmt.Sprintf("%s?w=1&ttl=%ds", path, 1+r.IntN(20))
		}
		tries := 1
		if bucket != "lww" {
			_, h, body := w.sendWith(anyNode(), "GET", path+"?r=1", "", http.Header{})
			if r.IntN(2) == 0 && h.Get("Dunlin-Context") != "" {
				x.header.Set("Dunlin-Context", h.Get("Dunlin-Context"))
				x.replaces = valueName.FindAllString(body, -1)
			}
			if key%4 < 2 {
				x.header.Set("Idempotency-Key", x.name)
				tries = 1 + r.IntN(3)
			}
		}
		for range tries {
			status, _, _ := w.sendWith(anyNode(), "PUT", x.path, x.value(), x.header)
			x.acked = x.acked || status == 204
		}
		writes = append(writes, x)
	}
	return writes
}

// judgeExpiring repeats the acknowledged requests of one key, and compares the key with its writes.
func (w ward) judgeExpiring(writes []*expiryWrite) {
	path, _, _ := strings.Cut(writes[0].path, "?")
	m, lww, trueClocks := w.members[1], strings.Contains(path, "lww"), w.plan.Seed%2 == 0
	for _, x := range writes {
		if x.acked && x.header.Get("Idempotency-Key") != "" {
			if status, h, _ := w.sendWith(m, "PUT", x.path+"&r=all", x.value(), x.header); h.Get("Dunlin-Repeated") != "true" {
				w.t.Errorf("%s: the retry of %s is not recognized: %d", path, x.name, status)
			}
		}
	}
	status, _, body := w.sendWith(m, "GET", path+"?r=all", "", http.Header{})
	shown := valueName.FindAllString(body, -1)
	for i, x := range writes {
		replaces := func(y *expiryWrite) bool {
			return lww || slices.Contains(y.replaces, x.name) || !trueClocks && y.header["Dunlin-Context"] != nil
		}
		mayBeGone := slices.ContainsFunc(writes[i+1:], replaces) ||
			lww && slices.ContainsFunc(writes[:i], func(y *expiryWrite) bool { return !y.acked }) // it may have been minted late
		mustBeGone := x.brief || x.acked && slices.ContainsFunc(writes[i+1:], func(y *expiryWrite) bool { return y.acked && replaces(y) })
		switch there := slices.Contains(shown, x.name); {
		case there && mustBeGone && trueClocks:
			w.t.Errorf("%s: %s has come back: %d %v", path, x.name, status, shown)
		case !there && x.acked && !x.brief && !mayBeGone:
			w.t.Errorf("%s: %s is lost: %d %v", path, x.name, status, shown)
		}
	}
}
