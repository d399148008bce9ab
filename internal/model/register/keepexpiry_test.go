package register

import (
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/wire"
)

func TestAWriteKeepsTheExpiryOfALiveValue(t *testing.T) {
	k := newKey(t)
	hit := Op{Kind: Add, Delta: 1, TTL: time.Second, KeepExpiry: true}
	expect := func(op Op, number, expiry int64) {
		t.Helper()
		if got := k.do(op); got.Verdict != Done || got.Number != number || got.Expiry != expiry {
			t.Fatalf("%+v, want the number %d and the expiry %d", got, number, expiry)
		}
	}
	end := k.now + 1000
	expect(hit, 1, end)
	k.now = end - 1
	expect(hit, 2, end)
	expect(Op{Kind: Put, Value: []byte("7"), KeepExpiry: true}, 0, end)
	k.now = end
	expect(hit, 1, end+1000)
	k.now++
	k.do(Op{Kind: Delete})
	expect(hit, 1, end+1001)
	expect(Op{Kind: Add, Delta: 1}, 2, 0)
	k.now++
	expect(hit, 3, end+1002)
}

func TestKeepExpiryTravelsButIsNoPartOfTheID(t *testing.T) {
	for keep, head := range map[bool]byte{false: 0x97, true: 0x98} { // release 0.3 reads an array of 7
		op := Op{Kind: Add, Delta: 1, KeepExpiry: keep}
		if op.Identify("key"); op.ID != add("key").ID {
			t.Errorf("KeepExpiry %t changes the ID", keep)
		}
		e := wire.NewEncoder()
		op.Encode(e)
		d := wire.NewDecoder(e.Bytes())
		if got := DecodeOp(d); d.Done() != nil || got.KeepExpiry != keep || e.Bytes()[0] != head {
			t.Errorf("%x decodes as %+v, %v", e.Bytes(), got, d.Done())
		}
		e.Free()
	}
}
