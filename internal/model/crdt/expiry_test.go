package crdt

import (
	"slices"
	"strconv"
	"testing"

	"github.com/dunlindb/dunlin/internal/proof/tier"
	"github.com/dunlindb/dunlin/vclock"
)

// A rate limiter with a fixed window of 200 ms is hit every millisecond, through three nodes whose clocks differ by up to 20 ms and
// whose messages are late. No count may be carried into the next window, and no window may end early.
func TestAFixedWindowEnds(t *testing.T) {
	const ttl, skew = 200, 10
	runs := max(*seeds/4, 2)
	windows, carried := 0, 0
	for seed := range tier.AllSeeds(runs) {
		c := newCluster(seed, Counter, map[string]int{})
		for i := range primaries {
			c.nodes[i].skew = c.Int64N(2*skew+1) - skew
		}
		var end, highest int64
		for range 10 * ttl {
			c.now++
			at, other := c.quorum()
			cur, _ := c.absorbed(at, c.read(at, other))
			if seed%2 == 1 { // r=1
				cur = c.records[at]
			}
			m := must(c.apply(at, cur, request{Type: Counter, Amount: 1, Expiry: c.clock(at.node) + ttl, Keep: true}))
			c.store(at, m.Record)
			for _, p := range copies {
				c.send(at.node, p, m.Record.Object)
			}
			for len(c.frames) > 9 {
				i := c.IntN(len(c.frames))
				c.deliver(c.frames[i])
				c.frames = slices.Delete(c.frames, i, i+1)
			}
			if e := m.Record.Siblings[0].Expiry; e > end+ttl/2 {
				if end != 0 && highest < ttl*3/4 {
					t.Fatalf("seed %d: a window has ended at %d", seed, highest)
				}
				if windows++; highest > ttl*3/2 {
					carried++
				}
				end, highest = e, 0
			}
			n, _ := strconv.ParseInt(shown(m.Record.Object, c.clock(at.node)), 10, 64)
			highest = max(highest, n)
		}
	}
	if carried > 0 || windows < 9*int(runs) {
		t.Errorf("of %d windows, %d have counted the hits of an earlier one", windows, carried)
	}
}

func expiring(expiry int64, w Write) Write {
	w.Expiry = expiry
	return w
}

func keeping(expiry int64, w Write) Write {
	w.Expiry, w.KeepExpiry = expiry, true
	return w
}

func TestAWriteKeepsTheExpiryThatAReadShows(t *testing.T) {
	const own = now + 77
	for name, c := range map[string]struct {
		before func(a, b *replica)
		want   int64
	}{
		"absent":    {func(a, b *replica) {}, own},
		"no expiry": {func(a, b *replica) { a.must(t, add(1)) }, own},
		"expired":   {func(a, b *replica) { a.must(t, expiring(now, add(1))) }, own},
		"an expiry": {func(a, b *replica) { a.must(t, expiring(now+10, add(1))) }, now + 10},
		"a concurrent renewal": {func(a, b *replica) {
			a.must(t, expiring(now+10, add(1)))
			b.must(t, expiring(now+1000, add(1)))
		}, now + 1000},
		"a concurrent write without one": {func(a, b *replica) {
			a.must(t, expiring(now+10, add(1)))
			b.must(t, add(1))
		}, own},
		"deleted, with a stranded attempt": {func(a, b *replica) {
			a.must(t, named(0, expiring(now+10, add(1))))
			b.must(t, named(0, expiring(now+10, add(1))))
			b.must(t, Write{Change: Delete(Counter)})
		}, own},
		"a plain value": {func(a, b *replica) {
			a.Record = must(a.minter().Mint(a.Record, vclock.Write{Value: []byte("1"), Expiry: now + 10})).Record
		}, now + 10},
	} {
		a, b := newReplica(1), newReplica(2)
		c.before(a, b)
		a.hear(b)
		a.must(t, keeping(own, put(Counter, "5")))
		if got := a.Siblings[0].Expiry; got != c.want {
			t.Errorf("%s: the key expires after %d ms, want %d", name, got-now, c.want-now)
		}
	}
}

// writeAt applies a write on a clock that is the given milliseconds ahead.
func (r *replica) writeAt(millis int64, w Write) {
	m := r.minter()
	m.Now, m.Stamp = now+millis, r.hlc.Next(now+millis)
	r.Record = must(Apply(m, r.Record, w, &r.memory)).Record
}

func TestAKeyExpiresAsAWhole(t *testing.T) {
	storeAndRenew := func(a, b *replica) {
		a.writeAt(0, expiring(now+20, put(Document, `{"admin":true,"page":1}`)))
		b.hear(a)
		a.writeAt(8, keeping(now+28, patch(`{"admin":null,"page":2}`)))
		b.writeAt(8, expiring(now+28, patch(`{}`)))
	}
	deleteAndReuse := func(first, next Write) func(a, b *replica) {
		return func(a, b *replica) {
			a.writeAt(0, named(0, first))
			b.writeAt(1, named(0, first))
			b.writeAt(2, Write{Change: Delete(first.Change.typ)})
			b.writeAt(3, keeping(now+28, next))
		}
	}
	for name, c := range map[string]struct {
		before func(a, b *replica)
		want   string // from 25 ms until the end at 28 ms
	}{
		"a removal beside a renewal": {storeAndRenew, `{"page":2}`},
		"a split that outlasts the first end": {func(a, b *replica) {
			storeAndRenew(a, b)
			b.writeAt(22, keeping(now+42, patch(`{}`)))
		}, `{"page":2}`},
		"a window on each side": {func(a, b *replica) {
			a.writeAt(0, keeping(now+12, add(50)))
			b.writeAt(1, keeping(now+28, add(3)))
		}, "53"},
		"a window that began after the other had ended": {func(a, b *replica) {
			a.writeAt(0, keeping(now+12, add(50)))
			b.writeAt(12, keeping(now+28, add(3)))
		}, "3"},
		"a deleted increment": {deleteAndReuse(add(500), add(1)), "1"},
		"a deleted login": {
			deleteAndReuse(expiring(now+99, put(Document, `{"user":"bob"}`)), put(Document, `{"user":"eve"}`)), `{"user":"eve"}`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			a, b := newReplica(1), newReplica(2)
			c.before(a, b)
			a.hear(b)
			expect := func(o vclock.Object) {
				t.Helper()
				live := Show(o, now+25).Answer(now+25, false).Live
				if len(live) != 1 || string(live[0].Value) != c.want || live[0].Expiry != now+28 {
					t.Errorf("the key shows %s, want %s until 28 ms: %+v", shown(o, now+25), c.want, live)
				}
				if Show(o, now+28).Answer(now+28, false).Found() {
					t.Errorf("the key shows %s after its end", shown(o, now+28))
				}
			}
			expect(a.Object)
			nothing, empty := add(0), "0"
			if c.want[0] == '{' {
				nothing, empty = patch(`{}`), `{}`
			}
			b.hear(a)
			a.writeAt(25, keeping(now+77, nothing))
			expect(a.Object)
			if b.writeAt(28, nothing); shown(b.Object, now+28) != empty {
				t.Errorf("a write after the end finds %s", shown(b.Object, now+28))
			}
		})
	}
}
