package clients

// The scenarios in which the nodes are sound, and fronts spoil their answers.

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dunlindb/dunlin/client"
)

// losing returns a client whose first write loses its answer. No retry passes before meanwhile has returned.
func (r *run) losing(meanwhile func()) *user {
	var once sync.Once
	return r.open(newFronts(r.T, r.urls, func(x exchange) {
		lost := false
		if x.r.Method != http.MethodGet {
			once.Do(func() { lost = true; x.lose(meanwhile) })
		}
		if !lost {
			x.pass()
		}
	}).urls()...)
}

// Another client writes between the attempts, so that a second effect would show.
func lostAnswers(r *run) {
	for i, c := range []struct {
		write                 order
		before, between, want string
	}{
		{order{Op: "put", Bucket: "plain", Value: []byte("first")}, "", "later", "later"},
		{order{Op: "update", Bucket: "plain", Value: []byte("b")}, "a", "later", "later"},
		{order{Op: "delete", Bucket: "plain"}, "a", "later", "later"},
		{order{Op: "add", Bucket: "counter", N: 5}, "", "", "5"},
		{order{Op: "batch", Bucket: "counter"}, "", "", "5"},
		{order{Op: "change_set", Bucket: "set", Add: []string{"x"}}, "", `["y"]`, `["y"]`},
		{order{Op: "patch", Bucket: "document", JSON: `{"a":1}`}, "", `{"a":2}`, `{"a":2}`},
		{order{Op: "add", Bucket: "strong", N: 5}, "", "", "5"},
		{order{Op: "put", Bucket: "strong", Value: []byte("first"), IfAbsent: true}, "", "later", "later"},
		{order{Op: "update", Bucket: "strong", Value: []byte("b")}, "a", "later", "later"},
		{order{Op: "delete", Bucket: "strong"}, "a", "later", "later"},
	} {
		o := c.write
		if o.Key = r.key(fmt.Sprint(i, o.Op)); o.Op == "batch" {
			o.Ops = []order{add(o.Bucket, o.Key, 5)}
		}
		store := func(text string) {
			if text != "" {
				r.store(r.T, o.Bucket, o.Key, text)
			}
		}
		store(c.before)
		u := r.losing(func() { store(c.between) })
		u.must(o)
		u.expect(o.Bucket, o.Key, c.want)
	}
}

// A strong key remembers 64 requests.
func forgottenRetry(r *run) {
	crowd := func(key []byte) {
		for range 70 {
			r.store(r.T, "strong", key, "later")
		}
	}
	write := put("strong", r.key("k"), "first")
	write.TimeoutMS = int(patience.Milliseconds())
	u := r.losing(func() { crowd(write.Key) })
	u.fails("unknown", write)
	u.expect("strong", write.Key, "later")

	key := r.key("lock")
	fence := r.losing(func() {
		crowd(key)
		if _, err := r.witness.Bucket("strong").Delete(r.Context(), string(key), client.Write{}); err != nil {
			r.Error(err)
		}
	}).follow(lock(key, 5*time.Minute)).event(patience).Fence
	if got := r.holder(r.T, key); got != fence {
		r.Errorf("the lock has the fence %d, and the holder %d", got, fence)
	}
}

// A node that takes 4 s and passes its probes gets one attempt. A starved driver may rightly make a second one, so this tries again.
func slowNodes(r *run) {
	var attempts int64
	for range 3 {
		all := newFronts(r.T, r.urls, func(x exchange) {
			if x.probe() {
				x.ready()
				return
			}
			late := time.After(4 * time.Second)
			resp := x.ask()
			<-late
			x.answer(resp)
		})
		u := r.open(all.urls()...)
		u.must(put("plain", r.key("k"), "x"))
		u.expect("plain", r.key("k"), "x")
		if attempts = all.requests(); attempts == 2 {
			return
		}
	}
	r.Errorf("2 calls have made %d attempts", attempts)
}

func retryBudget(r *run) {
	const calls, atOnce = 1000, 40
	all := newFronts(r.T, r.urls, func(x exchange) {
		if x.probe() {
			x.ready()
		} else {
			x.refuse(http.StatusGatewayTimeout, "timeout")
		}
	})
	u, began := r.open(all.urls()...), time.Now()
	var callers sync.WaitGroup
	for range atOnce {
		callers.Go(func() {
			for range calls / atOnce {
				if line := u.try(get("plain", r.key("k"))); line.Error == nil || line.Error.Kind != "unavailable" {
					r.Errorf("a call has ended with %+v", line.Error)
					return
				}
			}
		})
	}
	callers.Wait()
	if n, most := all.requests(), 1200+int64(time.Since(began).Seconds()); n < calls || n > most { // each second returns a token
		r.Errorf("%d calls have made %d attempts, at most %d", calls, n, most)
	}
}

func retryAfter(r *run) {
	var refused atomic.Pointer[time.Time]
	f := newFront(r.T, r.urls[0], func(x exchange) {
		if x.nth == 1 {
			refused.Store(new(time.Now()))
			x.w.Header().Set("Retry-After", "2")
			x.refuse(http.StatusServiceUnavailable, "overloaded")
			return
		}
		if at := refused.Load(); at != nil && time.Since(*at) < 1900*time.Millisecond {
			r.Errorf("the retry has come after %s", time.Since(*at))
		}
		x.pass()
	})
	r.open(f.url).must(put("plain", r.key("k"), "x"))
}

// The first node passes its probes, and stalls all other answers.
func stalledAnswers(r *run) {
	first := newFront(r.T, r.urls[0], func(x exchange) {
		if x.probe() {
			x.ready()
		} else {
			x.stall()
		}
	})
	u := r.open(first.url, r.urls[1], r.urls[2])
	for range 6 {
		u.must(add("counter", r.key("k"), 1))
	}
	u.expect("counter", r.key("k"), "6")
}

// Behind one URL, every other request meets a node that stalls.
func stalledBalancer(r *run) {
	f := newFront(r.T, r.urls[0], func(x exchange) {
		if x.nth == 1 || x.nth == 3 {
			x.stall()
		} else {
			x.pass()
		}
	})
	u := r.open(f.url)
	u.must(add("counter", r.key("k"), 1))
	u.expect("counter", r.key("k"), "1")
}

func listingLosesItsNode(r *run) {
	var want []string
	for i := range 20 {
		key := r.key(fmt.Sprintf("%02d", i))
		want = append(want, string(key))
		r.store(r.T, "plain", key, "x")
	}
	var pages atomic.Int64
	var lost atomic.Value // the host that was asked for the third page
	u := r.open(newFronts(r.T, r.urls, func(x exchange) {
		if !x.probe() && pages.Add(1) == 3 {
			lost.Store(x.r.Host)
		}
		if lost.Load() == x.r.Host {
			x.lose(func() {})
		} else {
			x.pass()
		}
	}).urls()...)
	got := texts(u.must(order{Op: "keys", Bucket: "plain", Prefix: string(r.key("")), Page: 3}).Keys)
	if !slices.Equal(got, want) || lost.Load() == nil {
		r.Errorf("after %d pages, the keys are %q", pages.Load(), got)
	}
}

func texts(keys [][]byte) (out []string) {
	for _, key := range keys {
		out = append(out, string(key))
	}
	return out
}

// The node that has taken a write refuses the read. Replicas rarely lag here, so the fronts also check that the session travels.
func sessionMovesOn(r *run) {
	const header = "Dunlin-Session"
	var writer, given atomic.Value
	all := newFronts(r.T, r.urls, func(x exchange) {
		switch {
		case x.probe():
			x.ready()
		case x.r.Method == http.MethodPut:
			resp := x.ask()
			writer.Store(x.r.Host)
			given.Store(resp.Header.Get(header))
			x.answer(resp)
		case x.r.Host == writer.Load():
			x.refuse(http.StatusServiceUnavailable, "overloaded")
		default:
			if sent := x.r.Header.Get(header); sent != given.Load() || !strings.Contains(sent, "=") {
				r.Errorf("the read has the session %q after %q", sent, given.Load())
			}
			x.pass()
		}
	})
	u := r.driver.openWith(r.T, order{URLs: all.urls(), Session: true})
	write, read := put("plain", r.key("k"), "mine"), get("plain", r.key("k"))
	write.W, read.R = "1", "1"
	u.must(write)
	if got := u.must(read).text(); got != "mine" {
		r.Errorf("the session reads %q", got)
	}
}

// A refusal gets one attempt, and no error shows the token. The front speaks HTTPS.
func refusals(r *run) {
	name := "user-" + r.driver.name
	_, err := r.witness.CreateUser(r.Context(), client.User{Name: name, Write: []string{"plain"}})
	must(r.T, err)
	token, _, err := r.witness.CreateToken(r.Context(), name, 0)
	must(r.T, err)
	f := startFront(r.T, r.urls[0], exchange.pass, (*httptest.Server).StartTLS)
	gone := newFront(r.T, r.urls[0], func(x exchange) { x.refuse(http.StatusServiceUnavailable, "not-ready") })
	as := func(url, token string) *user { return r.driver.openWith(r.T, order{URLs: []string{url}, Token: token}) }
	u, key := as(f.url, token), r.key("k")
	u.must(put("plain", key, "x"))

	once := func(u *user, kind string, o order) {
		before := f.requests.Load()
		if message := u.fails(kind, o); strings.Contains(message, token) {
			r.Errorf("the error shows the token: %s", message)
		}
		if n := f.requests.Load() - before; n > 1 {
			r.Errorf("%s, %s: %d attempts", o.Op, kind, n)
		}
	}
	once(u, "other", order{Op: "put", Bucket: "plain", Key: key, W: "9"})
	once(u, "precondition", order{Op: "put", Bucket: "plain", Key: key, IfAbsent: true})
	once(u, "forbidden", put("other", key, "x"))
	once(as(f.url, token+"x"), "forbidden", get("plain", key))
	once(as(f.url, ""), "forbidden", get("plain", key))
	once(as(gone.url, token), "unavailable", put("plain", key, "y"))
	u.expect("plain", key, "x")
}

// A proxy's page is neither "absent" nor "stored".
func pagesOfAProxy(r *run) {
	page := func(status int) *user {
		return r.open(newFront(r.T, r.urls[0], func(x exchange) {
			x.w.Header().Set("Content-Type", "text/html")
			x.w.WriteHeader(status)
			_, _ = io.WriteString(x.w, "<html>Please sign in</html>") // the client may have left
		}).url)
	}
	page(http.StatusNotFound).fails("unavailable", get("plain", r.key("k")))
	page(http.StatusOK).fails("unknown", put("plain", r.key("k"), "x"))
}

// Cancelling ends the requests, and closing ends the connections. startDriver checks that no thread or timer is left.
func cancelling(r *run) {
	all := newFronts(r.T, r.urls, exchange.pass)
	u, key := r.open(all.urls()...), r.key("k")
	watch, holder := u.follow(order{Op: "watch", Bucket: "plain", Key: key}), u.follow(lock(key, 5*time.Minute))
	watch.event(patience)
	holder.event(patience)
	waiter := u.follow(lock(key, 5*time.Minute))
	waiter.quiet(settle)
	for _, o := range []*running{watch, waiter, holder} {
		o.cancel()
	}
	if r.holder(r.T, key) != 0 {
		r.Error("the lock is still held")
	}
	u.close()
	began := time.Now()
	for _, f := range all {
		await(r.T, "the connections are closed", func(context.Context) error {
			if n := f.conns.Load(); n > 0 {
				return fmt.Errorf("%d are open", n)
			}
			return nil
		})
	}
	if time.Since(began) > beforePollEnds {
		r.Errorf("the connections have stayed for %s", time.Since(began))
	}
}
