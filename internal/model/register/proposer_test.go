package register

import (
	"math"
	"strconv"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/vclock"
)

// key is a register with one copy, and no rival.
type key struct {
	t      *testing.T
	object vclock.Object
	round  uint64
	now    int64
}

func newKey(t *testing.T) *key { return &key{t: t, now: 1e12} }

func (k *key) found() Found {
	f, err := Own(k.object, k.now)
	if err != nil {
		k.t.Fatal(err)
	}
	return f
}

// propose prepares, and returns an accept that has not arrived yet.
func (k *key) propose(p *Proposer) Proposal {
	p.Observe(Promise(k.object.Context), k.round)
	ballot, promise := p.Prepare()
	k.object = vclock.Merge(k.object, promise)
	return p.Propose(ballot, k.found())
}

func (k *key) run(p *Proposer) Answer {
	proposal := k.propose(p)
	k.object = vclock.Merge(k.object, proposal.Object)
	return proposal.Answer
}

func (k *key) do(op Op) Answer { return k.run(&Proposer{Op: op}) }

func (k *key) holds(want string) {
	k.t.Helper()
	if got := k.do(Op{}); string(got.Value) != want {
		k.t.Errorf("the key holds %q, want %q", got.Value, want)
	}
}

func add(idempotencyKey string) Op {
	op := Op{Kind: Add, Delta: 1}
	op.Identify(idempotencyKey)
	return op
}

func retry(op Op, since uint64) Op {
	op.Retry, op.Since = true, since
	return op
}

func (k *key) others(n int, asRetries bool) {
	for range n {
		op := add(strconv.FormatUint(Ballot(k.object.Context), 10))
		op.Retry, op.Since = asRetries, Ballot(k.object.Context)
		k.do(op)
	}
}

func TestRetryGoesByTheNotes(t *testing.T) {
	for _, c := range []struct {
		name           string
		applied        bool // the first attempt
		firsts, others int  // first attempts and retries of other requests, in between
		want           Verdict
		repeated       bool
	}{
		{"noted", true, 63, 63, Done, true},
		{"noted, beside many retries", true, 0, 200, Done, true},
		{"pushed out", true, 64, 0, Unknown, false},
		{"never arrived", false, 63, 63, Done, false},
		{"may be pushed out by first attempts", false, 64, 0, Unknown, false},
		{"may be pushed out by retries", false, 0, 64, Unknown, false},
	} {
		k := newKey(t)
		k.others(70, false)
		k.others(70, true)
		since := k.do(Op{}).Version
		var first Answer
		if c.applied {
			first = k.do(add("mine"))
		}
		k.others(c.firsts, false)
		k.others(c.others, true)
		got := k.do(retry(add("mine"), since))
		if got.Verdict != c.want || got.Repeated != c.repeated || c.repeated && (got.Number != first.Number || got.Version != first.Version) {
			t.Errorf("%s: %+v", c.name, got)
		}
		sum := 140 + c.firsts + c.others
		if c.applied || c.want == Done {
			sum++
		}
		k.holds(strconv.Itoa(sum))
	}
}

func TestCoordinatorsOwnTryMindsForgottenNotes(t *testing.T) {
	k := newKey(t)
	p := &Proposer{Op: add("mine")}
	k.run(p) // the votes are lost
	k.others(64, false)
	if got := k.run(p); got.Verdict != Unknown {
		t.Errorf("%+v", got)
	}
	k.holds("65")
}

func TestRefusedRetryStopsADelayedFirstAttempt(t *testing.T) {
	k := newKey(t)
	held := k.do(Op{Kind: Put, Value: []byte("theirs")})
	take := Op{Kind: Put, Value: []byte("mine"), NoneMatch: &Versions{Any: true}}
	take.Identify("take")
	if _, unchanged := (&Proposer{Op: retry(take, 0)}).Peek(k.found()); unchanged {
		t.Error("a read answers the retry, and leaves no note")
	}
	if got := k.do(retry(take, 0)); got.Verdict != Mismatch || k.do(Op{}).Version != held.Version {
		t.Errorf("%+v", got)
	}
	k.do(Op{Kind: Delete})
	if got := k.do(take); got.Verdict != Mismatch || !got.Repeated {
		t.Errorf("the first attempt got %+v", got)
	}
	k.holds("")
}

func TestKeyOfAnotherRequestIsRefused(t *testing.T) {
	k := newKey(t)
	k.do(add("mine"))
	for _, op := range []Op{{Kind: Add, Delta: 2}, {Kind: Add, Delta: 1, Min: new(int64)}, {Kind: Add, Delta: 1, Match: &Versions{Any: true}}, {Kind: Delete}} {
		if op.Identify("mine"); k.do(op).Verdict != IDReused {
			t.Errorf("%+v is not refused", op)
		}
	}
	k.holds("1")
}

func TestNotesLastAnHour(t *testing.T) {
	k := newKey(t)
	kept := func() bool { return k.object.Siblings[0].ID.Client }
	k.do(add("mine"))
	k.now += time.Hour.Milliseconds()
	if k.do(Op{Kind: Delete}); !kept() || !k.do(add("mine")).Repeated {
		t.Error("the note is gone early")
	}
	k.now++
	if k.do(Op{Kind: Delete}); kept() {
		t.Error("the reaper would keep a tombstone without notes")
	}
	if k.do(Op{Kind: Put, TTL: time.Second}); !kept() {
		t.Error("the reaper would not keep an expired value")
	}
}

// The votes of an accept are lost, and the write has no ID.
func TestNextTryGoesByTheVersion(t *testing.T) {
	reap := func(rounds uint64) func(*key) { return func(k *key) { k.object, k.round = vclock.Object{}, rounds } }
	for _, c := range []struct {
		name    string
		arrives bool
		between func(*key)
		want    Verdict
		holds   string
	}{
		{"it has arrived", true, func(k *key) { k.do(Op{}) }, Done, "1"},
		{"it is lost", false, func(*key) {}, Done, "1"},
		{"another write follows", true, func(k *key) { k.do(add("")) }, Unknown, "2"},
		{"too soon for reaping", false, reap(1), Done, "1"},
		{"deleted and reaped", true, reap(2), Unknown, ""},
	} {
		k, p := newKey(t), &Proposer{Op: add("")}
		if first := k.propose(p); c.arrives {
			k.object = vclock.Merge(k.object, first.Object)
		}
		c.between(k)
		if got := k.run(p); got.Verdict != c.want || !p.InDoubt() {
			t.Errorf("%s: %+v", c.name, got)
		}
		k.holds(c.holds)
	}
}

func TestContinueNeedsTheBlockTheRoundAndNoExpiry(t *testing.T) {
	k := newKey(t)
	k.do(Op{Kind: Put})
	continues := func(op Op, last, round uint64) bool {
		p := Proposer{Op: op}
		p.Observe(0, round)
		_, ok := p.Continue(last, k.found())
		return ok
	}
	if !continues(add(""), 510, 0) || continues(add(""), 511, 0) || continues(add(""), 256, 1) || continues(Op{Kind: Put, TTL: time.Second}, 256, 0) {
		t.Error("wrong for a value that stays")
	}
	if k.do(Op{Kind: Put, TTL: time.Second}); continues(Op{Kind: Delete}, 512, 0) {
		t.Error("wrong for a value that expires")
	}
}

func TestAdd(t *testing.T) {
	for _, c := range []struct {
		holds    string
		delta    int64
		min, max *int64
		want     Verdict
		sum      int64
	}{
		{"5", -3, new(int64(2)), nil, Done, 2},
		{" 5\n", 0, nil, new(int64(5)), Done, 5},
		{"2", -3, new(int64), nil, OutOfBounds, 0},
		{"2", 3, nil, new(int64(4)), OutOfBounds, 0},
		{"9007199254740990", 1, nil, nil, Done, MaxNumber},
		{"9007199254740991", 1, nil, nil, Overflow, 0},
		{"-9007199254740991", -1, nil, nil, Overflow, 0},
		{"-9223372036854775808", math.MinInt64, nil, nil, Overflow, 0},
		{"99999999999999999999", 1, nil, nil, Overflow, 0},
		{"1.5", 1, nil, nil, WrongType, 0},
		{"", 1, nil, nil, WrongType, 0},
	} {
		k := newKey(t)
		k.do(Op{Kind: Put, Value: []byte(c.holds)})
		if got := k.do(Op{Kind: Add, Delta: c.delta, Min: c.min, Max: c.max}); got.Verdict != c.want || got.Number != c.sum {
			t.Errorf("%q + %d: %+v", c.holds, c.delta, got)
		}
		if c.want != Done {
			k.holds(c.holds)
		}
	}
}

func TestPlainWriteIsIgnoredAndCovered(t *testing.T) {
	k := newKey(t)
	dot := vclock.Dot{Actor: vclock.Actor{Node: [16]byte{7}}, Counter: 3}
	k.object = vclock.Object{Context: vclock.VersionVector{dot}, Siblings: []vclock.Sibling{{Dot: dot, Value: []byte("plain")}}}
	if a, unchanged := (&Proposer{}).Peek(k.found()); !unchanged || a.Found {
		t.Errorf("a read gets %+v", a)
	}
	if _, unchanged := (&Proposer{Op: Op{Kind: Delete}}).Peek(k.found()); unchanged {
		t.Error("a delete would not write")
	}
	if k.do(Op{Kind: Delete}); len(k.object.Siblings) != 1 || !k.object.Siblings[0].Deleted {
		t.Errorf("%+v", k.object)
	}
}
