package sweep

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/dunlindb/dunlin/internal/proof/tier"
	"github.com/dunlindb/dunlin/internal/storage/agenda"
	"github.com/dunlindb/dunlin/internal/storage/record"
	"github.com/dunlindb/dunlin/internal/wire"
	"github.com/dunlindb/dunlin/vclock"
)

const start = 1_800_000_000_000

func rulesAt(now int64) Rules { return Rules{Now: now, Window: vclock.RetryWindow.Milliseconds()} }

func mint(t *testing.T, node int, now int64, cur vclock.Record, w vclock.Write) vclock.Record {
	t.Helper()
	m := vclock.Minter{
		Node: [16]byte{byte(1 + node)}, Incarnation: 1, Now: now, Stamp: vclock.StampAt(now), Limits: vclock.DefaultLimits(1 << 20),
		Birth: func() vclock.Birth { return vclock.Birth{Millis: uint64(now)} },
	}
	minted, err := m.Mint(cur, w)
	if err != nil {
		t.Fatal(err)
	}
	return minted.Record
}

func shown(o vclock.Object, now int64, lww bool) (dots string) {
	a := o.Answer(now, lww)
	for _, s := range append(a.Live, a.Deleted...) {
		dots += s.Dot.String() + " "
	}
	return dots
}

func encode(o vclock.Object) []byte {
	e := wire.NewEncoder()
	defer e.Free()
	o.Encode(e)
	return e.Copy()
}

// Two clusters get the same writes, retries and merges. Only one of them sweeps. No client can tell them apart.
func TestNoClientSeesASweep(t *testing.T) {
	sweeps := 0
	for seed := range tier.AllSeeds(500) {
		r, lww := rand.New(rand.NewPCG(seed, 1)), seed%2 == 0
		var plain, swept [3]vclock.Record
		var ids []vclock.WriteID
		for step := range 80 {
			now, i, j := start+int64(step)*1000, r.IntN(3), r.IntN(3)
			switch r.IntN(3) {
			case 0:
				w := vclock.Write{ID: vclock.WriteID{Key: [16]byte{byte(step)}, Client: r.IntN(2) == 0}, LastWriteWins: lww, Deleted: r.IntN(8) == 0}
				if !w.Deleted {
					w.Value, w.Expiry = make([]byte, r.IntN(3*LeastValue)), int64(min(1, r.IntN(4)))*(now+r.Int64N(9000))
				}
				ids = append(ids, w.ID)
				read := r.IntN(2) == 0
				for _, cluster := range []*[3]vclock.Record{&plain, &swept} {
					if read {
						w.Context = cluster[j].Answer(now, lww).Context
					}
					cluster[i] = mint(t, i, now, cluster[i], w)
				}
			case 1:
				plain[i], swept[i] = plain[i].Absorb(plain[j].Object), swept[i].Absorb(swept[j].Object)
			default:
				o, changed := rulesAt(now).Apply(swept[i].Object)
				_, again := rulesAt(now).Apply(o)
				if _, err := record.DecodeObject(encode(o)); err != nil || again || !o.Covers(swept[i].Object) {
					t.Fatalf("seed %d: swept to %+v: %v, changes again: %v", seed, o, err, again)
				}
				if swept[i].Object = o; changed {
					sweeps++
				}
			}
			if got, want := shown(swept[i].Object, now, lww), shown(plain[i].Object, now, lww); got != want {
				t.Fatalf("seed %d, step %d: the key shows %s, want %s", seed, step, got, want)
			}
			for _, id := range ids {
				want, _ := plain[i].Applied(id)
				if got, _ := swept[i].Applied(id); got != want {
					t.Fatalf("seed %d, step %d: request %d is known: %v, want %v", seed, step, id.Key[0], got, want)
				}
			}
		}
	}
	if sweeps < 1000 {
		t.Errorf("only %d sweeps changed something", sweeps)
	}
}

func TestARefilledKeyDoesNotGrow(t *testing.T) {
	var key vclock.Record
	for now := int64(start); now < start+1000; now += 2 {
		key = mint(t, 0, now, key, vclock.Write{Value: make([]byte, LeastValue), Expiry: now + 1})
		h := record.NewHeader(key, vclock.Digest{}, false)
		if h.Size = len(encode(key.Object)); HeaderDue(h) != agenda.Due(now+1) {
			t.Fatalf("an object of %d bytes is due at %d", h.Size, HeaderDue(h))
		}
		key.Object, _ = rulesAt(now + 1).Apply(key.Object)
	}
	if len(key.Context) != 2 || len(key.Siblings) != 1 || !Empty(record.LifeOf(key.Siblings)) {
		t.Errorf("%+v", key)
	}
}

func TestAnExpiredWinnerGoesOnHidingItsTie(t *testing.T) {
	loser := mint(t, 0, start, vclock.Record{}, vclock.Write{Value: []byte("v")})
	winner := mint(t, 1, start, vclock.Record{}, vclock.Write{Value: make([]byte, LeastValue), Expiry: start + 1})
	if o, _ := rulesAt(start + 2).Apply(vclock.Merge(loser.Object, winner.Object)); o.Answer(start+2, true).Found() {
		t.Error("the loser shows")
	}
}

func TestRemindersAreBounded(t *testing.T) {
	var r Reminders
	const keys = 2 * reminderBytes / 1000
	for i := range keys {
		r.Set(Task{Key: fmt.Appendf(nil, "%01000d", i)}, 100)
	}
	r.Set(Task{Key: []byte("urgent")}, agenda.Now)
	if now, later := len(r.Take(99)), len(r.Take(100)); now != 1 || later == 0 || later > keys/2 || r.bytes != 0 {
		t.Errorf("%d tasks now and %d later; %d bytes are left", now, later, r.bytes)
	}
}
