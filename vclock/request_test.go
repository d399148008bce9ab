package vclock

import (
	"slices"
	"sort"
	"testing"
	"time"
)

// retry is a client's request that may reach several coordinators.
func retry(key byte, value string) Write {
	return Write{Value: []byte(value), ID: clientID(key, 1), OwnDot: true}
}

// A request is repeated through a second coordinator while the first is in flight: both make the same write. A client that
// has seen one copy replaces both, however long the other was away, and whatever was forgotten meanwhile.
func TestRepeatedRequestIsTheSameWrite(t *testing.T) {
	a, b, c := three()
	a.mint(retry(1, "t"))
	b.mint(retry(1, "t"))
	if m := Merge(a.rec.Object, b.rec.Object); len(m.Siblings) != 1 {
		t.Fatalf("two coordinators made %v", m.Siblings)
	}
	c.absorb(a.rec.Object)
	c.mint(Write{Deleted: true, Context: a.read()})
	c.rec.Retired = nil
	if m := Merge(c.rec.Object, b.rec.Object); len(m.Siblings) != 1 || !m.Siblings[0].Deleted {
		t.Fatalf("the deleted value is back: %v", m.Siblings)
	}
}

// The same for coordinators that make writes of their own, as long as the request is remembered.
func TestRetiredWriteIDStopsTheTwin(t *testing.T) {
	a, b, c := three()
	id := clientID(1, 1)
	a.mint(Write{Value: []byte("t"), ID: id})
	b.mint(Write{Value: []byte("t"), ID: id})
	c.absorb(a.rec.Object)
	c.now += 10
	c.mint(Write{Deleted: true, Context: a.read()})
	m := Merge(c.rec.Object, b.rec.Object)
	if len(m.Siblings) != 1 || !m.Siblings[0].Deleted {
		t.Fatalf("the deleted value is back: %v", m.Siblings)
	}
	if !m.Context.Covers(b.rec.Siblings[0].Dot) {
		t.Fatal("the twin's dot must stay covered")
	}
	// Associativity, where the model found it broken: V overwrote one twin.
	q, r := a.rec.Object, b.rec.Object
	a.now += 10
	a.mint(Write{Value: []byte("v"), Context: a.read()})
	p := a.rec.Object
	if l, rr := Merge(Merge(p, q), r), Merge(p, Merge(q, r)); !same(l, rr) || len(l.Siblings) != 1 {
		t.Fatalf("%v and %v", l.Siblings, rr.Siblings)
	}
}

// Twins that both stand are shown once, and the context covers both.
func TestTwinsAreShownOnce(t *testing.T) {
	a, b, _ := three()
	id := clientID(1, 1)
	a.mint(Write{Value: []byte("t"), ID: id})
	b.mint(Write{Value: []byte("t"), ID: id})
	m := Merge(a.rec.Object, b.rec.Object)
	if len(m.Siblings) != 2 {
		t.Fatal("merge joined twins")
	}
	got := m.Answer(0, false)
	if len(got.Live) != 1 || len(got.Twins) != 1 || !got.Context.Vector.Descends(m.Context) {
		t.Fatalf("%v", got)
	}
}

// A request with a ttl is repeated through another node 5 s later, and acknowledged there. Its value lasts as long as that
// answer said, not as long as the first attempt's, which nobody had heard of.
func TestRepeatedRequestLivesAsLongAsItsLastAnswerSaid(t *testing.T) {
	for _, ownDot := range []bool{false, true} {
		a, b, _ := three()
		w := Write{Value: []byte("t"), ID: clientID(1, 1), OwnDot: ownDot}
		w.Expiry = 1_001_000
		a.mint(w)
		w.Expiry = 1_006_000
		b.mint(w)
		if m := Merge(a.rec.Object, b.rec.Object); !m.Answer(1_002_000, false).Found() || m.Answer(1_006_000, false).Found() {
			t.Errorf("own dot %v: expires at another time than the last answer said", ownDot)
		}
	}
}

// Two requests to a key of a last-write-wins bucket are repeated through a second coordinator, in the other order. Each
// supersedes the other once.
func TestCrossedRetriesLeaveTheLastWrite(t *testing.T) {
	a, b, _ := three()
	x, y := retry(1, "x"), retry(2, "y")
	x.LastWriteWins, y.LastWriteWins = true, true
	a.mint(x)
	a.mint(y)
	b.mint(y)
	b.now += 10
	b.mint(x)
	m := Merge(a.rec.Object, b.rec.Object)
	if live := m.Answer(0, true).Live; len(live) != 1 || string(live[0].Value) != "x" {
		t.Fatalf("of two acknowledged writes there is %v", live)
	}
}

// A coordinator of a last-write-wins bucket looks for a request, and is slow to mint it. Meanwhile the request was applied through
// another one, and a later write has come here. The late copy neither replaces that write nor wins.
func TestALateCopyStandsBehindWhatCameSince(t *testing.T) {
	a, b, _ := three()
	late := retry(1, "first")
	late.LastWriteWins = true
	late = late.After(a.rec.Object, a.now)
	b.mint(late)
	a.now += 10
	a.mint(Write{Value: []byte("second"), LastWriteWins: true})
	a.now += 10
	a.mint(late)
	for _, o := range []Object{a.rec.Object, Merge(a.rec.Object, b.rec.Object)} {
		if live := o.Answer(0, true).Live; len(live) != 1 || string(live[0].Value) != "second" {
			t.Errorf("%v, want the second value", live)
		}
	}
}

// Many clients write a key of a last-write-wins bucket at once. Their values do not pile up until the key takes no more.
func TestRequestsOfOneMomentReplaceEachOther(t *testing.T) {
	a, _, _ := three()
	found, begin := a.rec.Object, a.now
	for i := range byte(3) {
		w := retry(i, "v")
		w.LastWriteWins = true
		a.mint(w.After(found, begin))
	}
	if n := len(a.rec.Siblings); n != 1 {
		t.Errorf("the key holds %d values", n)
	}
}

// Two requests are repeated crosswise, one of them with the context of a later read. Each has seen the other's first attempt.
func TestCrossedRetriesWithAnotherContextLeaveAValue(t *testing.T) {
	a, b, c := three()
	m, k := retry(1, "m"), retry(2, "k")
	a.mint(m)
	k.Context = a.read()
	a.mint(k)
	m.Context = a.read()
	c.now += 10
	c.mint(m)
	b.now += 20
	b.mint(k)
	if all := Merge(b.rec.Object, c.rec.Object); len(all.Siblings) != 1 || string(all.Siblings[0].Value) != "m" {
		t.Errorf("of two writes that have seen each other there is %v", all.Siblings)
	}
}

// A request that comes again after it was forgotten is a new write. A replica that has not yet removed the tombstone of the
// old one, and a client that has read it, do not cover it.
func TestForgottenRequestGetsAnotherDot(t *testing.T) {
	a, b, _ := three()
	a.mint(retry(1, "on"))
	old := a.read()
	a.mint(Write{Deleted: true, Context: old})
	b.absorb(a.rec.Object)
	a.rec = Record{} // reaped
	a.now += 24 * RetryWindow.Milliseconds()
	a.mint(retry(1, "on"))
	b.mint(Write{Value: []byte("off"), Context: old})
	a.absorb(b.rec.Object)
	if !slices.Contains(a.values(), "on") {
		t.Errorf("%q, want the new write among them", a.values())
	}
}

// An Idempotency-Key that two replicas have forgotten names a new write. A third remembers it, and must not take the new
// write for a copy of the old one.
func TestForgottenRequestIsANewWriteAlsoForWhoRemembersIt(t *testing.T) {
	for _, ownDot := range []bool{false, true} {
		a, b, _ := three()
		w := retry(1, "on")
		w.OwnDot = ownDot
		a.mint(w)
		a.mint(Write{Value: []byte("off"), Context: a.read()})
		b.absorb(a.rec.Object)
		a.rec.Retired = nil
		a.now += 10
		again := w
		again.Context = a.read()
		if m := a.mint(again); m.Existing {
			t.Fatal("remembered")
		}
		b.absorb(a.rec.Object)
		a.absorb(b.rec.Object)
		if !slices.Equal(a.values(), []string{"on"}) || !slices.Equal(b.values(), []string{"on"}) {
			t.Errorf("own dot %v: %v and %v, want the acknowledged write", ownDot, a.values(), b.values())
		}
	}
}

// A client reads its write where one replica alone has it, and sends it again with the context of that read. Who has not got
// the value has to write it.
func TestContextIsNoProofOfAWrite(t *testing.T) {
	a, b, _ := three()
	w := retry(1, "v")
	a.mint(w)
	w.Context = a.read()
	if m := b.mint(w); m.Existing || !slices.Equal(b.values(), []string{"v"}) {
		t.Fatalf("existing: %v, holds %v", m.Existing, b.values())
	}
	a.absorb(b.rec.Object)
	if !slices.Equal(a.values(), []string{"v"}) {
		t.Fatalf("the first copy's replica holds %v", a.values())
	}
}

// Of a key's superseded requests the latest are remembered. A write with an old context, which names what its client saw,
// must not push them out.
func TestOldContextPushesOutNoRememberedRequest(t *testing.T) {
	a, _, _ := three()
	mint := func(id WriteID, c Context) {
		m := a.minter()
		m.Limits.Retired = 64
		got, err := m.Mint(a.rec, Write{ID: id, Context: c})
		if err != nil {
			t.Fatal(err)
		}
		a.rec = got.Record
	}
	for i := range byte(66) {
		mint(clientID(i, 1), a.read())
	}
	old := a.read()
	for i := range byte(66) {
		mint(clientID(100+i, 1), a.read())
	}
	last := clientID(100+64, 1)
	mint(clientID(250, 1), old) // by somebody who read long ago
	if applied, err := a.rec.Applied(last); !applied || err != nil {
		t.Errorf("of %d remembered requests the last but one is none: %v", len(a.rec.Retired), err)
	}
}

// A vector has room for so many requests. The next ones get dots of their coordinator, and are recognised all the same.
func TestRequestsFillTheVectorToTheirLimit(t *testing.T) {
	a, _, _ := three()
	for i := range byte(20) {
		m := a.minter()
		m.Limits.Requests = 8
		w := retry(i, "v")
		w.Context = a.read()
		got, err := m.Mint(a.rec, w)
		if err != nil {
			t.Fatal(err)
		}
		a.rec = got.Record
	}
	if n := a.rec.Context.requests(); n != 8 || len(a.rec.Context) != 9 {
		t.Fatalf("%d requests among %d entries", n, len(a.rec.Context))
	}
	if applied, err := a.rec.Applied(clientID(18, 1)); !applied || err != nil {
		t.Fatalf("%v, %v", applied, err)
	}
	if p := a.rec.Pruned(); len(p.Context) != 2 {
		t.Fatalf("%d entries are left that nothing needs", len(p.Context))
	}
}

// A coordinator finds that a request is new, and its disk stalls. The client repeats the request through another node, and deletes
// the value. Then the request's day ends, and the first coordinator goes on. Its late copy is the same write all the same.
func TestALateCopyIsTheSameWriteOnTheNextDay(t *testing.T) {
	a, b, _ := three()
	w := retry(1, "t")
	const day = 24 * 60 * 60 * 1000
	a.now += int64(sort.Search(day, func(i int) bool { return w.requestDot(a.now+int64(i)+5).Counter > w.requestDot(a.now).Counter }))
	b.now = a.now
	late := w.After(a.rec.Object, a.now)
	b.mint(w.After(b.rec.Object, b.now))
	b.mint(Write{Deleted: true, Context: b.read()})
	a.now += 5000
	a.mint(late)
	a.absorb(b.rec.Object)
	if v := a.rec.Answer(a.now, false); v.Found() {
		t.Errorf("the deleted value is back: %v", v.Live)
	}
}

// A request is applied, and its value is replaced two hours later, by a node that has missed it until then. It is remembered for an hour
// from then on.
func TestARequestIsRememberedSinceItWasReplaced(t *testing.T) {
	a, b, _ := three()
	w := retry(1, "t")
	a.mint(w)
	a.now += 2 * RetryWindow.Milliseconds()
	b.now = a.now
	m := b.minter()
	m.Limits.Window = RetryWindow
	got, err := m.Mint(b.rec, Write{Value: []byte("new"), Context: a.read()})
	if err != nil {
		t.Fatal(err)
	}
	all := Merge(a.rec.Object, got.Record.Object)
	if applied, err := all.AppliedSince(w.ID, a.now-RetryWindow.Milliseconds()); !applied || err != nil {
		t.Errorf("forgotten at once: %v, %v", applied, err)
	}
}

// Clients read a key and write it again, each time with a new Idempotency-Key. The latest requests that were replaced are remembered,
// and none for longer than an hour.
func TestReadingAndWritingAgainRenewsNoRequest(t *testing.T) {
	a, _, _ := three()
	id := func(i int) WriteID { return clientID(byte(i*37), byte(i)) } // in no order
	write := func(w Write) Minted {
		m := a.minter()
		m.Limits = DefaultLimits(1 << 20)
		w.Context = a.read()
		got, err := m.Mint(a.rec, w)
		if err != nil {
			t.Fatal(err)
		}
		a.rec = got.Record
		return got
	}
	for i := range 100 {
		a.now += 1000
		write(Write{ID: id(i)})
	}
	for i := 99; i >= 99-64; i-- {
		if applied, err := a.rec.Applied(id(i)); !applied || err != nil {
			t.Fatalf("request %d of 100: %v, %v", i, applied, err)
		}
	}
	for range 48 {
		a.now += RetryWindow.Milliseconds() / 2
		write(Write{})
	}
	if m := write(Write{ID: id(99)}); m.Existing {
		t.Error("a request of yesterday is taken for a repeated one")
	}
}

// Two requests that replace what a node reads for them are repeated crosswise: each retry replaces the other's first copy.
func TestRequestsThatReplaceEachOtherAreNotBothLost(t *testing.T) {
	a, b, c := three()
	x, y := retry(1, "x"), retry(2, "y")
	a.mint(x)
	b.mint(y)
	first := a.rec.Object
	x.Context, y.Context = b.read(), a.read()
	b.mint(x)
	a.mint(y)
	c.absorb(Merge(a.rec.Object, b.rec.Object))
	if len(c.rec.Siblings) != 2 {
		t.Errorf("%q, want both", c.values())
	}
	c.mint(Write{Deleted: true, Context: c.read()})
	if c.absorb(first); len(c.rec.Siblings) != 1 {
		t.Errorf("%q, though all was deleted", c.values())
	}
}

// A job sends the same request every day, with the same Idempotency-Key, to a key that is written often. A client has read
// yesterday's value, and writes with the context of that. Today's value, which it has not seen, must stay beside.
func TestAnOldContextLeavesTodaysRequest(t *testing.T) {
	a, _, _ := three()
	mint := func(w Write) {
		t.Helper()
		a.now += 1000
		m := a.minter()
		m.Limits = DefaultLimits(1 << 20)
		w = w.After(a.rec.Object, a.now)
		got, err := m.Mint(a.rec, w)
		if err != nil || got.Existing {
			t.Fatal(err, got.Existing)
		}
		a.rec = got.Record
	}
	busy := func(from int) {
		for i := range 70 {
			w := Write{Value: []byte("v"), ID: clientID(byte(from+i), byte(from)), Context: a.rec.Answer(a.now, false).Context}
			mint(w)
		}
	}
	job := Write{Value: []byte("job"), ID: clientID(255, 255)}
	busy(0)
	job.Context = a.rec.Answer(a.now, false).Context
	mint(job)
	yesterday := a.rec.Answer(a.now, false).Context // what the client read
	mint(Write{Value: []byte("x"), ID: clientID(254, 254), Context: yesterday})
	a.now += 25 * RetryWindow.Milliseconds()
	a.rec.Object = a.rec.Pruned() // by the reaper
	busy(100)
	job.Context = a.rec.Answer(a.now, false).Context
	mint(job)
	if yesterday.Vector.Covers(a.rec.Siblings[0].Dot) {
		t.Fatal("the client has seen it")
	}
	mint(Write{Value: []byte("client"), ID: clientID(253, 253), Context: yesterday})
	if len(a.rec.Siblings) != 2 {
		t.Errorf("%q, want today's value of the job beside the client's", a.values())
	}
}

// A request comes again hours later, while the first replica is cut off. There the value expires earlier, and that replica takes another
// write. The later copy stays.
func TestAnExpiredCopyLeavesTheLaterOneAlone(t *testing.T) {
	const hour = int64(60 * 60 * 1000)
	for ttl := range int64(15) {
		for delay := 2 * hour; delay < 24*hour; delay += 3 * hour {
			a, b, _ := three()
			w := retry(1, "v")
			for _, r := range []*replica{a, b} {
				w.Expiry = r.now + (1+2*ttl)*hour
				r.mint(w.After(Object{}, r.now))
				b.now = a.now + delay
			}
			a.now += (1+2*ttl)*hour + hour + hour/2
			m := a.minter()
			m.Limits = DefaultLimits(1 << 20)
			other, err := m.Mint(a.rec, Write{Value: []byte("other")})
			if err != nil {
				t.Fatal(err)
			}
			if live := Merge(other.Record.Object, b.rec.Object).Answer(a.now, false).Live; len(live) != 2 {
				t.Fatalf("a ttl of %d h, repeated after %d h: %d values", 1+2*ttl, delay/hour, len(live))
			}
		}
	}
}

// A value's stamp is too far ahead when a coordinator looks, and no longer when it mints. The write is not above it, so it must replace it.
func TestAWriteReplacesAStampThatComesNearDuringItsLook(t *testing.T) {
	a, _, _ := three()
	a.mint(Write{Value: []byte("wrong"), LastWriteWins: true, Stamp: StampAt(a.now + maxAhead.Milliseconds() + 50)})
	w := retry(1, "next")
	w.LastWriteWins = true
	w = w.After(a.rec.Object, a.now)
	a.now += 100
	m := a.minter()
	m.Limits.Ahead = maxAhead
	if got, err := m.Mint(a.rec, w); err != nil || len(got.Record.Siblings) != 1 {
		t.Errorf("the key holds %d values, %v", len(got.Record.Siblings), err)
	}
}

// An attempt is held up for more than a day after its look. It must not take the stamp of a later write for a wrong one.
func TestAnAttemptThatIsHeldUpForADayReplacesNothingLater(t *testing.T) {
	a, _, _ := three()
	w := retry(1, "late")
	w.LastWriteWins = true
	w = w.After(Object{}, a.now)
	a.now += (25 * time.Hour).Milliseconds()
	a.mint(Write{Value: []byte("later"), LastWriteWins: true})
	m := a.minter()
	m.Limits = DefaultLimits(1 << 20)
	got, err := m.Mint(a.rec, w)
	if live := got.Record.Answer(a.now, true).Live; err != nil || string(live[0].Value) != "later" {
		t.Errorf("the key shows %v, %v", live, err)
	}
}

// A late write meets two later values. The winner has expired long ago, and must go on hiding the other one.
func TestALateWriteKeepsAnExpiredWinner(t *testing.T) {
	a, b, _ := three()
	late := retry(1, "late")
	late.LastWriteWins = true
	late = late.After(Object{}, a.now)
	a.mint(Write{Value: []byte("hidden"), LastWriteWins: true})
	b.now += 10
	b.mint(Write{Value: []byte("winner"), LastWriteWins: true, Expiry: b.now + 1000})
	a.absorb(b.rec.Object)
	a.now += 2 * RetryWindow.Milliseconds()
	m := a.minter()
	m.Limits = DefaultLimits(1 << 20)
	got, err := m.Mint(a.rec, late)
	if live := got.Record.Answer(a.now, true).Live; err != nil || len(live) > 0 {
		t.Errorf("the key shows %v, %v", live, err)
	}
}
