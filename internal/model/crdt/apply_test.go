package crdt

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/vclock"
)

const now = 1_790_000_000_000

// replica is one node's copy of a key, with a clock that stands still.
type replica struct {
	vclock.Record
	node   byte
	births uint64
	hlc    vclock.HLC
	memory Memory
}

func newReplica(node byte) *replica { return &replica{node: node} }

func (r *replica) minter() vclock.Minter {
	return vclock.Minter{
		Node: [16]byte{r.node}, Incarnation: 1, Now: now, Stamp: r.hlc.Next(now), Limits: vclock.DefaultLimits(1 << 20),
		Birth: func() vclock.Birth { r.births++; return vclock.Birth{Millis: now, Rand: r.births<<8 | uint64(r.node)} },
	}
}

func (r *replica) apply(w Write) (existing bool, err error) {
	m, err := Apply(r.minter(), r.Record, w, &r.memory)
	if err == nil {
		r.Record = m.Record
		if !m.Existing {
			r.memory.Remember(w, m.Record.Object)
		}
	}
	return m.Existing, err
}

func (r *replica) must(t testing.TB, w Write) {
	t.Helper()
	if _, err := r.apply(w); err != nil {
		t.Fatal(err)
	}
}

func (r *replica) plain(value, contentType string) {
	r.Record = must(r.minter().Mint(r.Record, vclock.Write{Value: []byte(value), ContentType: contentType})).Record
}

func (r *replica) hear(other *replica) { r.Record = r.Absorb(other.Object) }

func (r *replica) expect(t *testing.T, want string) {
	t.Helper()
	if got := shown(r.Object, now); got != want {
		t.Fatalf("the key shows %.200s, want %.200s", got, want)
	}
}

func add(n int64) Write { return Write{Change: must(ParseAdd(strconv.FormatInt(n, 10)))} }

func patch(text string) Write { return Write{Change: must(ParsePatch([]byte(text)))} }

func put(t Type, text string) Write { return Write{Change: must(ParseValue(t, []byte(text)))} }

// named gives a write the n-th Idempotency-Key.
func named(n int, w Write) Write {
	binary.BigEndian.PutUint64(w.ID.Key[:], uint64(n+1)*0x9e3779b97f4a7c15)
	w.ID.Client = true
	return w
}

func elements(from, to int) (out []string) {
	for i := from; i < to; i++ {
		out = append(out, fmt.Sprintf("%036d", i))
	}
	return out
}

func TestPatchesFollowRFC7396(t *testing.T) {
	for _, c := range [][3]string{
		{`{"tea":1}`, `{"tea":"green","milk":2}`, `{"milk":2,"tea":"green"}`},
		{`{"tea":1,"milk":2}`, `{"tea":null,"absent":null}`, `{"milk":2}`},
		{`{"list":[1,2]}`, `{"list":[{"b":null,"a":1}]}`, `{"list":[{"a":1,"b":null}]}`},
		{`{"in":{"a":1,"b":2}}`, `{"in":{"a":null,"c":3}}`, `{"in":{"b":2,"c":3}}`},
		{`{"in":{"a":1}}`, `{"in":7}`, `{"in":7}`},
		{`{"in":7}`, `{"in":{"deep":{"gone":null}}}`, `{"in":{"deep":{}}}`},
		{`{"kept":null}`, `{}`, `{"kept":null}`},
		{`{"a":{"b":1},"ab":2,"a\u0000":3,"":4}`, `{"a":null,"\u0001":5}`, `{"":4,"\u0001":5,"a\u0000":3,"ab":2}`},
		{`{"big":12345678901234567890123}`, `{"price":1.10,"e":[1E400,-0]}`, `{"big":12345678901234567890123,"e":[1E400,-0],"price":1.10}`},
		{"\ufeff{}\r\n", `{"<\u00e9>":"\ud83d\ude00 \\ud800 \"\n"}`, `{"<é>":"😀 \\ud800 \"\n"}`},
	} {
		r := newReplica(1)
		r.must(t, put(Document, c[0]))
		r.must(t, patch(c[1]))
		r.expect(t, c[2])
	}
}

func TestARemovedItemStaysRemovedBesideAConcurrentChange(t *testing.T) {
	a, b := newReplica(1), newReplica(2)
	a.must(t, patch(`{"milk":1,"tea":2,"box":{"old":1}}`))
	b.hear(a)
	a.must(t, patch(`{"milk":null,"box":null}`))
	b.must(t, patch(`{"eggs":6,"box":{"new":2}}`))
	a.hear(b)
	a.expect(t, `{"box":{"new":2},"eggs":6,"tea":2}`)
}

func TestADeletedCounterStartsAtZero(t *testing.T) {
	a, b := newReplica(1), newReplica(2)
	a.must(t, add(100))
	b.hear(a)
	a.must(t, Write{Change: Delete(Counter)})
	a.expect(t, "")
	if s := Show(a.Object, now).Siblings[0]; !s.Deleted || s.Value != nil {
		t.Errorf("the tombstone shows as %+v", s)
	}
	a.must(t, add(1))
	a.expect(t, "1")
	b.must(t, add(10))
	a.hear(b)
	a.expect(t, "11")
}

func TestARetryCountsOnce(t *testing.T) {
	a, b := newReplica(1), newReplica(2)
	a.must(t, named(0, add(1000)))
	b.must(t, named(0, add(1000))) // on the other side of a split
	for i := 1; i <= 2*keptReceipts; i++ {
		a.must(t, named(i, add(1)))
	}
	if s := must(decodeState(Counter, a.Siblings[0].Value)); len(s.receipts) != keptReceipts {
		t.Fatalf("the key keeps %d receipts", len(s.receipts))
	}
	if existing, err := a.apply(named(1, add(1))); !existing || err != nil {
		t.Errorf("a retry that only the node remembers: existing %v, %v", existing, err)
	}
	a.hear(b)
	a.must(t, add(0))
	a.expect(t, strconv.Itoa(1000+2*keptReceipts))

	other := named(2*keptReceipts, add(2))
	other.ID.Body[0]++
	if _, err := a.apply(other); !errors.Is(err, vclock.ErrIDReused) {
		t.Errorf("the same key with another request: %v", err)
	}
}

// A node returns with an attempt that it never sent, and the key has dropped the retry's receipt. Only the retry's coordinator can
// tell, and only while the key has the stranded receipt. docs/known-limits.md states the limit.
func TestOnlyTheRetrysCoordinatorVoidsAStrandedAttempt(t *testing.T) {
	for _, c := range []struct{ writesAfterReturn, surplus int }{{keptReceipts - 1, 0}, {keptReceipts, 1000}} {
		stranded, other := newReplica(1), newReplica(2)
		stranded.must(t, named(0, add(1000)))
		other.must(t, named(0, add(1000)))
		for i := range keptReceipts {
			other.must(t, named(1+i, add(0)))
		}
		stranded.hear(other)
		for i := range c.writesAfterReturn {
			stranded.must(t, named(1000+i, add(0)))
		}
		stranded.expect(t, "2000")
		other.hear(stranded)
		other.must(t, add(0))
		other.expect(t, strconv.Itoa(1000+c.surplus))
	}
}

// One attempt is stranded on its node. The other is acknowledged, and then the counter is reset. Either may have the earlier stamp.
func TestAResetRemovesAllAttemptsOfARequest(t *testing.T) {
	for _, nodes := range [][2]byte{{1, 2}, {2, 1}} {
		for want, reset := range map[string]Write{"": {Change: Delete(Counter)}, "100": put(Counter, "100")} {
			stranded, r := newReplica(nodes[0]), newReplica(nodes[1])
			stranded.must(t, named(0, add(5)))
			r.must(t, named(0, add(5)))
			r.must(t, reset)
			r.hear(stranded)
			r.expect(t, want)
			r.must(t, add(0))
			r.expect(t, cmp.Or(want, "0"))
		}
	}
}

func TestMemoryForgetsTheOldest(t *testing.T) {
	var m Memory
	for i := range remembered + 10 {
		m.add(receipt{request: requestID{key: uint64(i)}})
	}
	_, old := m.places[requestID{key: 9}]
	_, kept := m.places[requestID{key: 10}]
	if old || !kept || len(m.places) != remembered || len(m.receipts) != remembered {
		t.Errorf("old %v, kept %v, %d places, %d receipts", old, kept, len(m.places), len(m.receipts))
	}
}

func TestOnlyAPutOrDeleteConvertsAKey(t *testing.T) {
	r := newReplica(1)
	r.plain("text", "text/plain")
	if _, err := r.apply(add(1)); !errors.Is(err, ErrWrongType) || !strings.Contains(err.Error(), "a plain value") {
		t.Fatal(err)
	}
	r.must(t, put(Counter, "41\n"))
	r.must(t, add(1))
	r.expect(t, "42")
	if _, err := r.apply(patch(`{}`)); !errors.Is(err, ErrWrongType) || !strings.Contains(err.Error(), "holds a counter") {
		t.Fatal(err)
	}
	r.must(t, Write{Change: Delete(Document)})
	r.must(t, patch(`{}`))
	r.expect(t, "{}")
}

func TestACounterPastItsLimitIsExactAndMayShrink(t *testing.T) {
	a, b := newReplica(1), newReplica(2)
	for range 3000 { // takes the row's sum round 2^64
		a.must(t, Write{Change: Delete(Counter)})
		a.must(t, add(MaxCount))
	}
	b.must(t, add(MaxCount))
	a.hear(b)
	if _, err := a.apply(add(1)); !errors.Is(err, ErrOverflow) {
		t.Fatal(err)
	}
	a.must(t, add(-1))
	a.expect(t, strconv.Itoa(2*MaxCount-1))
}

func TestASetPastItsLimitMayShrink(t *testing.T) {
	a, b := newReplica(1), newReplica(2)
	a.must(t, Write{Change: must(ChangeSet(elements(0, 5000), nil))})
	if n := len(a.Siblings[0].Value); n > MaxBytes {
		t.Errorf("5,000 UUIDs take %d bytes", n)
	}
	more := Write{Change: must(ChangeSet(elements(5000, 6000), nil))}
	if _, err := a.apply(more); !errors.Is(err, ErrTooLarge) {
		t.Fatal(err)
	}
	b.must(t, more)
	a.hear(b)
	a.must(t, Write{Change: must(ChangeSet(nil, elements(0, 1)))})
	a.expect(t, jsonOf(elements(1, 6000)))
}

func TestRestartsDoNotGrowAKeyThatRests(t *testing.T) {
	for _, kind := range types {
		c, want := newCluster(1, kind, map[string]int{}), sequential{}
		for i := 1; i <= 600; i++ {
			change := c.randomChange()
			if change.Delete || change.Put {
				continue
			}
			c.restart(c.IntN(primaries))
			c.now += 10
			c.write(change, true)
			want.do(change)
			if i%20 == 0 {
				c.rest(1500, 100)
			}
		}
		o := c.read(copies...).object
		if got := shown(o, c.now); got != want.show(kind) || o.Bytes() > 4<<10 {
			t.Errorf("%s: %d bytes show %s, want %s", kind, o.Bytes(), got, want.show(kind))
		}
	}
}

// BenchmarkApplySet replaces half of a set in one change. The time for each element must not grow with the size.
func BenchmarkApplySet(b *testing.B) {
	for _, n := range []int{50, 500, 5000} {
		b.Run(strconv.Itoa(n), func(b *testing.B) {
			r := newReplica(1)
			r.must(b, Write{Change: must(ChangeSet(elements(0, n), nil))})
			w := Write{Change: must(ChangeSet(elements(n, n+n/2), elements(0, n/2)))}
			b.ReportAllocs()
			for b.Loop() {
				must(Apply(r.minter(), r.Record, w, &r.memory))
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*n), "ns/element")
		})
	}
}

// BenchmarkApplyHotCounter joins the siblings of three nodes, each with all the receipts that a key keeps.
func BenchmarkApplyHotCounter(b *testing.B) {
	nodes := []*replica{newReplica(1), newReplica(2), newReplica(3)}
	const writes = 6 * keptReceipts
	for i := range writes {
		r := nodes[i%3]
		if i < writes-3 {
			r.hear(nodes[(i+2)%3])
		}
		r.must(b, named(i, add(1)))
	}
	r := nodes[0]
	r.hear(nodes[1])
	r.hear(nodes[2])
	w := named(writes, add(1))
	b.ReportAllocs()
	for b.Loop() {
		must(Apply(r.minter(), r.Record, w, &r.memory))
	}
}
