package sim

import (
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// A request of one kind of bucket finds a peer silent. Gossip still holds the peer for alive, but no other request waits for it.
func TestANodeFindsAPeerSilentOnce(t *testing.T) {
	for _, finder := range []string{"/kv/plain/first?w=3", "/kv/locks/first"} {
		t.Run(strings.Split(finder, "/")[2], func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(Plan{Seed: 1, Nodes: 3, Zones: 1, Parts: 8}, slog.New(slog.DiscardHandler))
				defer func() {
					if err := w.close(); err != nil {
						t.Error(err)
					}
				}()
				if err := errors.Join(w.startAll(), w.ready(), w.makeBucket("locks", `{"consistency":"strong"}`)); err != nil {
					t.Fatal(err)
				}
				asked, silent := w.members[0], w.members[2]
				if err := silent.crash(true); err != nil {
					t.Fatal(err)
				}
				begin := time.Now()
				timed(t, w, asked, "PUT "+finder, "1")
				time.Sleep(1600*time.Millisecond - time.Since(begin)) // a slow call and two pings
				waitForNobody(t, w, asked, silent)
				if w.takesForDead(asked, silent) {
					t.Error("gossip has noticed already, so the test shows nothing")
				}
			})
		})
	}
}

// waitForNobody sends each kind of request at the same moment, so that none can profit from another.
func waitForNobody(t *testing.T, w *world, asked, silent *member) {
	const atOnce, briefly = 100 * time.Millisecond, 600 * time.Millisecond
	var requests sync.WaitGroup
	check := func(request, body string, limit time.Duration, status int, text string) {
		requests.Go(func() {
			if took, got, answer := timed(t, w, asked, request, body); took > limit || got != status || !strings.Contains(answer, text) {
				t.Errorf("%s: %d %.300s after %v, want %d %s within %v", request, got, answer, took, status, text, limit)
			}
		})
	}
	for i := range 12 { // the silent node is the first primary of some
		check(fmt.Sprint("PUT /kv/locks/", i), "1", atOnce, 204, "")
	}
	check("PUT /kv/plain/k?w=3", "1", atOnce, 503, "")
	check("GET /kv/plain/k?r=3", "", atOnce, 503, "")
	check("GET /kv/plain?r=3", "", atOnce, 503, "")
	check("GET /buckets", "", briefly, 200, "locks")
	check("PUT /buckets/other", `{"ttl":"1h"}`, briefly, 202, silent.name)
	check("GET /metrics", "", briefly, 200, "dunlin_cluster_underreplicated_partitions 8")
	check("GET /cluster/explain/plain/k", "", briefly, 200, "no longer answers")
	requests.Wait()
}

// timed sends a request such as "GET /kv/b/k".
func timed(t *testing.T, w *world, m *member, request, body string) (took time.Duration, status int, answer string) {
	method, path, _ := strings.Cut(request, " ")
	req, err := http.NewRequest(method, m.url()+path, strings.NewReader(body))
	if err != nil {
		t.Error(err)
		return 0, 0, ""
	}
	begin := time.Now()
	resp, err := w.observer.Do(req)
	if err == nil {
		status = resp.StatusCode
		answer, err = readAll(resp)
	}
	if err != nil {
		t.Errorf("%s: %v", request, err)
	}
	return time.Since(begin), status, answer
}
