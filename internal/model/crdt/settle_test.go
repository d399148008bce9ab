package crdt

import (
	"strconv"
	"testing"

	"github.com/dunlindb/dunlin/vclock"
)

// hedge applies a request on two replicas, and then lets each hear the other.
func hedge(t *testing.T, a, b *replica, w Write) {
	t.Helper()
	a.must(t, w)
	b.must(t, w)
	a.hear(b)
	b.hear(a)
}

func settling(w Write) Write {
	w.Settle = true
	return w
}

func TestRepeatsDoNotGrowAKey(t *testing.T) {
	const early, late = 3 * keptReceipts, 8 * keptReceipts
	for kind, c := range map[Type]struct {
		write func(i int) Write
		want  string
	}{
		Counter: {func(int) Write { return add(1) }, strconv.Itoa(late)},
		Set: {func(i int) Write {
			return Write{Change: must(ChangeSet([]string{"all", strconv.Itoa(i)}, []string{strconv.Itoa(i - 1)}))}
		}, `["1024","all"]`},
		Document: {func(i int) Write { return patch(`{"in":{"n":` + strconv.Itoa(i) + `}}`) }, `{"in":{"n":1024}}`},
	} {
		a, b, size := newReplica(1), newReplica(2), 0
		for i := 1; i <= late; i++ {
			if hedge(t, a, b, settling(named(i, c.write(i)))); i == early {
				size = len(a.Siblings[0].Value)
			}
		}
		if a.expect(t, c.want); len(a.Siblings[0].Value) > size*11/10 {
			t.Errorf("the %s has grown from %d to %d bytes", kind, size, len(a.Siblings[0].Value))
		}
	}
}

func TestOnlyASettledStateHasTheSecondFormat(t *testing.T) {
	a, b := newReplica(1), newReplica(2)
	expect := func(version byte, value string) {
		t.Helper()
		if a.expect(t, value); a.Siblings[0].Value[1] != version {
			t.Fatalf("the state has version %d, want %d", a.Siblings[0].Value[1], version)
		}
	}
	for i := range keptReceipts {
		hedge(t, a, b, named(i, add(1)))
	}
	a.must(t, settling(add(0)))
	expect(1, "128")
	for i := range keptReceipts + 1 { // one of the two rows then has too many
		hedge(t, a, b, named(keptReceipts+i, add(1)))
	}
	a.must(t, add(0)) // some member cannot read version 2
	expect(1, "257")
	a.must(t, settling(add(0)))
	expect(2, "257")
	a.hear(b) // its receipts must not subtract again
	a.must(t, add(1))
	expect(2, "258")
	a.must(t, put(Counter, "7"))
	expect(1, "7")
}

func TestARepeatIsSettledAfterADay(t *testing.T) {
	a, b := newReplica(1), newReplica(2)
	hedge(t, a, b, named(0, add(5)))
	m := a.minter()
	m.Now += receiptAge.Milliseconds() + 1
	a.Record = must(Apply(m, a.Record, settling(add(1)), &a.memory)).Record
	if s := must(decodeState(Counter, a.Siblings[0].Value)); len(s.receipts) > 0 || s.count() != 6 {
		t.Errorf("the counter is %d, with %d receipts", s.count(), len(s.receipts))
	}
}

// Each start of a node begins a row. The rows of one node share the receipts that are spared.
func TestRepeatsDoNotGrowACounterAcrossRestarts(t *testing.T) {
	const repeats, rounds = 100, 6
	a, b := newReplica(1), newReplica(2)
	for round := range rounds {
		a.Record, b.Record = vclock.Record{Object: a.Object}, vclock.Record{Object: b.Object}
		for i := range repeats {
			hedge(t, a, b, settling(named(round*repeats+i, add(1))))
		}
	}
	a.must(t, settling(add(0)))
	a.expect(t, strconv.Itoa(rounds*repeats))
	if s := must(decodeState(Counter, a.Siblings[0].Value)); len(s.rows) != 2*rounds || len(s.receipts) > 4*keptReceipts {
		t.Errorf("the counter has %d rows and %d receipts", len(s.rows), len(s.receipts))
	}
}
