package clients

// The scenarios in which nodes fail.

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/client"
)

const (
	lockTTL = 24 * time.Second
	settle  = 2 * time.Second // for a long poll to reach its node
)

// startAt gives each operation a new client whose first node is faulty already.
func startAt(first string) func(*run) {
	return func(r *run) {
		key := r.key("k")
		fresh := func() *user { return r.open(first, r.urls[1], r.urls[2]) }
		for _, o := range []order{
			put("plain", key, "a"),
			{Op: "update", Bucket: "plain", Key: key, Value: []byte("b")},
			get("plain", key),
			{Op: "keys", Bucket: "plain", Prefix: string(key)},
			{Op: "delete", Bucket: "plain", Key: r.key("absent")},
			add("counter", key, 1),
			add("strong", key, 1),
			{Op: "change_set", Bucket: "set", Key: key, Add: []string{"x"}},
			{Op: "patch", Bucket: "document", Key: key, JSON: `{"a":1}`},
			{Op: "batch", Ops: []order{get("counter", key), add("counter", key, 1)}}, // which cannot be repeated
		} {
			fresh().mustWithin(promised, o)
		}
		fresh().follow(lock(r.key("lock"), lockTTL)).event(promised)
		u := r.open(r.urls[2])
		for bucket, want := range map[string]string{"plain": "a\nb", "counter": "2", "strong": "1", "set": `["x"]`, "document": `{"a":1}`} {
			u.expect(bucket, key, want)
		}
	}
}

// whileANodeFails returns the scenarios that use the node behind first when its fault begins.
func whileANodeFails(first string) []scenario {
	// pinned returns a client that can use only the first node until fault is called.
	pinned := func(r *run) (u *user, fault func()) {
		others, open := r.gates(r.urls[1:])
		return r.open(append([]string{first}, others...)...), func() { r.fault(); open() }
	}
	return []scenario{
		{"load", func(r *run) { underLoad(r, r.open(first, r.urls[1], r.urls[2])) }},
		{"watch", func(r *run) {
			u, fault := pinned(r)
			key := r.key("k")
			r.store(r.T, "plain", key, "old")
			watch := u.follow(order{Op: "watch", Bucket: "plain", Key: key})
			if got := watch.event(patience).text(); got != "old" {
				r.Fatalf("the watch begins with %q", got)
			}
			watch.quiet(settle)
			fault()
			r.store(r.T, "plain", key, "new")
			if got := watch.event(promised).text(); got != "new" {
				r.Fatalf("the watch reports %q", got)
			}
			watch.quiet(settle)
		}},
		{"feed", func(r *run) {
			u, fault := pinned(r)
			old, fresh := r.key("old"), r.key("new")
			r.store(r.T, "feed", old, "a")
			feed := u.follow(order{Op: "changes", Bucket: "feed"})
			feed.awaitState(old, "a", patience)
			time.Sleep(settle)
			fault()
			r.store(r.T, "feed", fresh, "b")
			feed.awaitState(fresh, "b", promised)
			_, err := r.witness.Bucket("feed").Delete(r.Context(), string(old), client.Write{})
			must(r.T, err)
			feed.awaitState(old, "absent", promised)
		}},
		{"waiter", func(r *run) {
			u, fault := pinned(r)
			key := r.key("k")
			held, err := r.witness.Bucket("strong").Lock(r.Context(), string(key), client.LockOptions{TTL: 5 * time.Minute})
			must(r.T, err)
			waiter, line := u.lockBehindGates(key, 2*settle)
			if line.Error == nil || line.Error.Kind != "hangs" {
				r.Fatalf("the waiter does not wait: %+v", line.Error)
			}
			fault()
			await(r.T, "the witness releases the lock", held.Unlock)
			if fence := waiter.event(promised).Fence; fence <= held.Fence() {
				r.Errorf("the fence is %d after %d", fence, held.Fence())
			}
		}},
		{"holder", func(r *run) {
			u, fault := pinned(r)
			key := r.key("k")
			holder, taken := u.lockBehindGates(key, patience)
			if !taken.Event {
				r.Fatalf("the lock is not taken: %+v", taken.Error)
			}
			fault()
			holder.quiet(lockTTL + time.Second)
			if got := r.holder(r.T, key); got != taken.Fence {
				r.Errorf("the lock has the fence %d, and the holder %d", got, taken.Fence)
			}
			holder.cancel()
			if r.holder(r.T, key) != 0 {
				r.Error("the cancelled holder has not released the lock")
			}
		}},
	}
}

// lockBehindGates asks for a lock before the fault begins, and returns the order with its first line. A starved driver can miss the limit
// of its probe at the only open node, and then spends all attempts at the gates. In that case, this asks again.
func (u *user) lockBehindGates(key []byte, limit time.Duration) (*running, reply) {
	for deadline := time.Now().Add(patience); ; {
		asked := u.follow(lock(key, lockTTL))
		line := asked.next(limit)
		if line.Error == nil || !strings.Contains(line.Error.Message, refusalDetail) || time.Now().After(deadline) {
			return asked, line
		}
		u.t.Log("the gates have refused the lock; asking again")
	}
}

// underLoad writes before the fault, and for longer than the nodes need to notice it. Each writer may lose time only once.
func underLoad(r *run, u *user) {
	const lasting, pace = 10 * time.Second, 300 * time.Millisecond
	const leaving = 2 * time.Second // a client leaves a silent node after a quiet second and a probe
	var writers sync.WaitGroup
	var over atomic.Bool
	key := r.key("k")
	writes := map[string]func(n int) order{
		"plain":   func(n int) order { return put("plain", key, fmt.Sprint(n)) },
		"counter": func(int) order { return add("counter", key, 1) },
		"strong":  func(int) order { return add("strong", key, 1) },
	}
	var counts sync.Map
	for bucket, write := range writes {
		u.must(write(1))
		counts.Store(bucket, 1)
	}
	for bucket, write := range writes {
		writers.Go(func() {
			var delays []time.Duration
			for n := 2; !over.Load(); n++ {
				began := time.Now()
				if line := u.start(write(n)).next(promised); line.Error != nil {
					r.Errorf("write %d to %s: %+v", n, bucket, line.Error)
					return
				}
				if took := time.Since(began); took >= leaving {
					delays = append(delays, took)
				}
				counts.Store(bucket, n)
				time.Sleep(pace)
			}
			if len(delays) > 1 {
				r.Errorf("writes to %s have lost time more than once: %v", bucket, delays)
			}
		})
	}
	r.fault()
	time.Sleep(lasting)
	over.Store(true)
	writers.Wait()
	if r.Failed() {
		return
	}
	for bucket := range writes {
		n, _ := counts.Load(bucket)
		r.open(r.urls[2]).expect(bucket, key, fmt.Sprint(n))
	}
}

// abandonedWrites leaves a put and an add in the sockets of a frozen node. When it wakes, the keys have forgotten both requests.
func abandonedWrites(t *testing.T, c *cluster) {
	const later = 150
	var want sync.Map // of the text, by the order that reads it
	abandon := func(r *run, o order, again func(key string) client.Op, text string) {
		var sent atomic.Bool
		first := newFront(r.T, r.urls[0], func(x exchange) {
			if x.probe() && !sent.Load() {
				x.ready()
				return
			}
			sent.Store(true)
			x.pass()
		})
		others := newFronts(r.T, r.urls[1:], func(x exchange) {
			if sent.Load() {
				x.pass()
			} else {
				x.refuse(http.StatusServiceUnavailable, "not-ready")
			}
		})
		u := r.open(append([]string{first.url}, others.urls()...)...)
		r.fault()
		u.mustWithin(promised, o)
		await(r.T, "the client has closed the abandoned connection", first.idle)
		for range later {
			_, err := r.witness.Batch(r.Context(), []client.Op{again(string(o.Key))}, client.Batch{Write: client.Write{Replace: true}})
			must(r.T, err)
		}
		want.Store(&o, text)
	}
	c.runAll(t, func() { c.Order(t, "nodes/n1/freeze") },
		scenario{"abandoned-put", func(r *run) {
			abandon(r, put("plain", r.key("k"), "old"), func(key string) client.Op {
				return client.Op{Op: "put", Bucket: "plain", Key: key, Value: []byte("new")}
			}, "new")
		}},
		scenario{"abandoned-add", func(r *run) {
			abandon(r, add("counter", r.key("k"), 1), func(key string) client.Op { return client.AddOp("counter", key, 1) }, fmt.Sprint(later+1))
		}})
	c.Order(t, "reset")
	c.awaitCalm(t)
	want.Range(func(write, text any) bool {
		o := write.(*order)
		object, err := c.witness.Bucket(o.Bucket).Get(t.Context(), string(o.Key), client.Read{R: "all"})
		must(t, err)
		if got := strings.TrimSpace(entryOf(object).text()); got != text {
			t.Errorf("after the thaw, %s is %q, want %q", o.Key, got, text)
		}
		return true
	})
}

// allFrozen freezes every node, and thaws them when each client has given up.
func allFrozen(t *testing.T, c *cluster) {
	var failing sync.WaitGroup // the runs that need the fault
	var frozenAt time.Time
	// begin registers a run that needs the fault until it calls done, or ends.
	begin := func(r *run) (done func()) {
		failing.Add(1)
		done = sync.OnceFunc(failing.Done)
		r.Cleanup(done)
		return done
	}
	thaw := sync.OnceFunc(func() {
		failing.Wait()
		c.Order(t, "reset")
	})
	c.runAll(t, func() {
		for _, n := range c.Nodes {
			c.Order(t, "nodes/"+n.Name+"/freeze")
		}
		frozenAt = time.Now()
	}, scenario{"lock-lost", func(r *run) {
		begin(r)
		holder := r.open(r.urls...).follow(lock(r.key("k"), lockTTL))
		holder.event(patience)
		r.fault()
		if line := holder.next(time.Until(frozenAt.Add(lockTTL))); line.Error == nil || line.Error.Kind != "lock_lost" {
			r.Errorf("when the ttl is over, the holder has got %+v", line.Error)
		}
	}}, scenario{"deadline", func(r *run) {
		done := begin(r)
		all := newFronts(r.T, r.urls, exchange.pass)
		u, read := r.open(all.urls()...), get("plain", r.key("k"))
		r.fault()
		short := put("plain", r.key("other"), "x")
		short.TimeoutMS = 5000
		r.open(r.urls[0]).fails("unknown", short)
		message := u.fails("unavailable", read) // at the default deadline
		for _, f := range all {
			if !strings.Contains(message, f.url) {
				r.Errorf("the error does not name %s: %s", f.url, message)
			}
		}
		done()
		thaw()
		for _, f := range all {
			before := f.requests.Load()
			await(r.T, "the client uses "+f.url+" again", func(context.Context) error {
				if line := u.try(read); line.Error != nil || f.requests.Load() == before {
					return fmt.Errorf("it does not; the last error is %+v", line.Error)
				}
				return nil
			})
		}
	}})
}
