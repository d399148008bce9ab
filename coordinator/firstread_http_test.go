package coordinator_test

import (
	"fmt"
	"net/http/httptest"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/dunlindb/dunlin/coordinator"
)

func (p *program) send(node int, method, query, body string, header ...string) *httptest.ResponseRecorder {
	r, rec := httptest.NewRequest(method, "/kv/b/k?"+query, strings.NewReader(body)), httptest.NewRecorder()
	for h := range slices.Chunk(header, 2) {
		r.Header.Set(h[0], h[1])
	}
	p.nodes[node].ServeHTTP(rec, r)
	return rec
}

func (p *program) acked(rec *httptest.ResponseRecorder) {
	p.t.Helper()
	if rec.Code != 204 {
		p.t.Fatalf("setup: %d %s", rec.Code, rec.Body)
	}
}

// An attempt of x waits for its read at node 0. Node 1 acknowledges the retry, and then node 0 a later write. The session of x names a
// reaped write, so the slow read goes on, and reads its own copy again. That copy must not pass for the one from before the read.
func TestASessionsSlowAttemptKeepsALaterWrite(t *testing.T) {
	for _, conflict := range []string{"siblings", "lww"} {
		for _, x := range []struct{ method, query, body string }{{"PUT", "replace=true", "x"}, {"DELETE", "", ""}} {
			synctest.Test(t, func(t *testing.T) {
				p := newProgram(t, `{"conflict":"`+conflict+`"}`)
				defer p.Close()
				p.must(2, "PUT", "/kv/b/k", "mine")
				p.acked(p.send(2, "DELETE", "w=3", ""))
				synctest.Wait()
				p.Reap("k")
				p.SetFault(func(from, to int, endpoint string) *coordinator.Fault {
					switch {
					case from == 0 && endpoint == coordinator.EndpointRead:
						return &coordinator.Fault{AnswerDelay: time.Duration(to) * 100 * time.Millisecond}
					case to == 0 && endpoint == coordinator.EndpointMerge:
						return &coordinator.Fault{Delay: 500 * time.Millisecond}
					}
					return nil
				})
				attempt := func(node int) *httptest.ResponseRecorder {
					return p.send(node, x.method, x.query, x.body, "Idempotency-Key", "x", "Dunlin-Session", p.session)
				}
				go attempt(0)
				time.Sleep(50 * time.Millisecond)
				p.acked(attempt(1))
				time.Sleep(10 * time.Millisecond)
				p.acked(p.send(0, "PUT", "", "later"))
				time.Sleep(5 * time.Second)
				if got := p.send(1, "GET", "r=3", ""); !strings.Contains(got.Body.String(), "later") {
					t.Errorf("%s under %s: the later write is lost: %d %.60q", x.method, conflict, got.Code, got.Body)
				}
			})
		}
	}
}

// A replica does not answer, so the write goes on in the background.
func TestAnAnsweredWriteFreesWhatItReplaced(t *testing.T) {
	for _, header := range [][]string{nil, {"Idempotency-Key", "x"}} {
		synctest.Test(t, func(t *testing.T) {
			p := newProgram(t, `{}`)
			defer p.Close()
			for i := range 5 { // a vector of up to 3 dots shares its allocation with the sibling
				p.acked(p.send(2, "PUT", "w=3&replace=true", "v", "Idempotency-Key", fmt.Sprint(i)))
			}
			p.acked(p.send(2, "PUT", "w=3&replace=true", strings.Repeat("v", 1<<20)))
			synctest.Wait()
			*p.Value(0, "k") = slices.Clone(*p.Value(0, "k")) // the fake nodes share buffers
			old := weak.Make(&(*p.Value(0, "k"))[0])
			p.LoseMergesTo(2)
			p.acked(p.send(0, "PUT", "replace=true", "x", header...))
			synctest.Wait()
			runtime.GC()
			runtime.GC()
			if old.Value() != nil {
				t.Errorf("%v: the replaced value is still in memory", header)
			}
		})
	}
}

// While an attempt waits for its read, its retry is applied, and 70 writes push out the note.
// The replica that answers the read has missed the retry.
func TestAnAppliedConditionIsNo412(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newProgram(t, `{}`)
		defer p.Close()
		faults := func(misses bool) {
			p.SetFault(func(from, to int, endpoint string) *coordinator.Fault {
				if from == 0 && endpoint == coordinator.EndpointRead {
					return &coordinator.Fault{Delay: time.Duration(to) * 200 * time.Millisecond}
				}
				return &coordinator.Fault{Lost: misses && to == 1 && endpoint == coordinator.EndpointMerge}
			})
		}
		faults(true)
		x := func(node int) *httptest.ResponseRecorder {
			return p.send(node, "PUT", "", "x", "Idempotency-Key", "x", "If-None-Match", "*")
		}
		slow := make(chan *httptest.ResponseRecorder, 1)
		go func() { slow <- x(0) }()
		time.Sleep(time.Millisecond)
		p.acked(x(2))
		for i := range 70 {
			faults(i < 69)
			time.Sleep(time.Millisecond)
			p.acked(p.send(2, "PUT", "replace=true", "v", "Idempotency-Key", fmt.Sprint(i)))
		}
		if got := <-slow; got.Code != 204 {
			t.Errorf("%d %s", got.Code, got.Body)
		}
	})
}
