package storage

import (
	"errors"
	"fmt"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/model/crdt"
	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/vclock"
)

var counterKey = replica.Key{Partition: 1, Bucket: "b", Key: "counter"}

// addition adds n to a counter. With a request number above 0, it has an Idempotency-Key.
func addition(n int, request byte) replica.Update {
	c, _ := crdt.ParseAdd(strconv.Itoa(n))
	w := crdt.Write{Change: c, ID: vclock.WriteID{Key: [16]byte{request}, Client: request > 0}}
	return replica.Update{Apply: func(m vclock.Minter, cur vclock.Record) (vclock.Minted, error) {
		return crdt.Apply(m, cur, w, new(crdt.Memory))
	}}
}

func updateCounter(t *testing.T, s *Store, u replica.Update) (m vclock.Minted, err error) {
	done := make(chan struct{})
	s.UpdateAsync(t.Context(), counterKey, u, nil, func(minted vclock.Minted, _ Ack, failure error) {
		m, err = minted, failure
		close(done)
	})
	<-done
	return m, err
}

func expectCount(t *testing.T, s *Store, want string) {
	t.Helper()
	shown := crdt.Show(get(t, s, counterKey).Record.Object, 0).Siblings
	if len(shown) != 1 || string(shown[0].Value) != want {
		t.Fatalf("the counter is %+v, want %s", shown, want)
	}
}

// Updates within a batch and across batches build on each other, also when the state is so large that memory holds only its outline,
// and after a restart.
func TestUpdatesBuildOnEachOther(t *testing.T) {
	dir := t.TempDir()
	s, d := openTest(t, dir, Options{Partitions: 2})
	var all sync.WaitGroup
	for client := range 10 {
		all.Go(func() {
			for i := range 10 {
				if _, err := updateCounter(t, s, addition(1, byte(1+10*client+i))); err != nil {
					t.Error(err)
				}
			}
		})
	}
	all.Wait()
	expectCount(t, s, "100")
	if n := get(t, s, counterKey).Record.Bytes(); n < journalLeast {
		t.Fatalf("a state of %d bytes is not outlined", n)
	}
	closeTest(t, s, d)
	s, _ = openTest(t, dir, Options{Partitions: 2})
	if m, err := updateCounter(t, s, addition(1, 7)); err != nil || !m.Existing {
		t.Fatalf("a retry after the restart: existing %v, %v", m.Existing, err)
	}
	if _, err := updateCounter(t, s, addition(1, 0)); err != nil {
		t.Fatal(err)
	}
	expectCount(t, s, "101")
}

// elsewhere returns the object that an update makes on another node.
func elsewhere(t *testing.T, u replica.Update) vclock.Object {
	t.Helper()
	m, err := u.Run(vclock.Minter{
		Node: nodeA, Incarnation: 1, Now: time.Now().UnixMilli(), Stamp: vclock.StampAt(time.Now().UnixMilli()),
		Limits: vclock.DefaultLimits(1 << 20), Birth: func() vclock.Birth { return vclock.Birth{Millis: 1, Rand: 1} },
	}, vclock.Record{}, 0)
	if err != nil {
		t.Fatal(err)
	}
	return m.Record.Object
}

// A repeated request counts as stored on its coordinator, so the read that shows it must be stored there.
func TestARepeatedUpdateStoresItsRead(t *testing.T) {
	s := openMemory(t, Options{})
	u := addition(5, 1)
	u.Read = elsewhere(t, u)
	if m, err := updateCounter(t, s, u); err != nil || !m.Existing {
		t.Fatalf("existing %v, %v", m.Existing, err)
	}
	expectCount(t, s, "5")
}

func TestAnUpdateTakesNothingFromAnEarlierRound(t *testing.T) {
	s, _ := openTest(t, t.TempDir(), Options{Partitions: 2})
	enter(t, s, 1, 5, true)
	u := addition(1, 0)
	u.Read, u.Round = elsewhere(t, addition(100, 0)), 4
	if _, err := updateCounter(t, s, u); !errors.Is(err, replica.ErrStaleRound) {
		t.Fatalf("a read of round 4 in round 5: %v", err)
	}
	for _, round := range []uint64{5, 4} { // the second time, the copy holds all of the read
		u.Round = round
		if _, err := updateCounter(t, s, u); err != nil {
			t.Fatalf("round %d: %v", round, err)
		}
	}
	expectCount(t, s, "102")
}

// Once its hint is delivered, an actor may be pruned and its row folded. It must not write again when a read brings its dot back.
func TestAHintsActorEndsWithTheHint(t *testing.T) {
	s := openMemory(t, Options{})
	u := addition(1, 0)
	first, ack, err := s.UpdateHint(t.Context(), nodeA, counterKey, u, nil)
	if err != nil {
		t.Fatal(err)
	}
	if deleted, err := s.DeleteHint(t.Context(), nodeA, counterKey, ack.Digest); !deleted || err != nil {
		t.Fatal(deleted, err)
	}
	u.Read = first.Record.Object
	second, _, err := s.UpdateHint(t.Context(), nodeA, counterKey, u, nil)
	if err != nil || second.Dot.Actor == first.Dot.Actor {
		t.Errorf("%v after %v, %v", second.Dot, first.Dot, err)
	}
}

// Before and after a sibling expires, nodes would fold different rows.
func TestATypedRecordWithAnExpiringSiblingIsNotPruned(t *testing.T) {
	s, _ := openTest(t, t.TempDir(), Options{Partitions: 2})
	for name, expiry := range map[string]int64{"lasting": 0, "mixed": time.Now().Add(time.Hour).UnixMilli()} {
		o := worn("state", 60)
		o.Siblings = append([]vclock.Sibling{{Dot: o.Context[0], Expiry: expiry}}, o.Siblings...)
		o.Siblings[1].ContentType = crdt.Counter.ContentType()
		if _, err := s.Merge(t.Context(), replica.Key{Partition: 1, Bucket: "b", Key: name}, o, replica.MergeOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	found, _, err := s.Candidates(t.Context(), 1, 0, time.Now(), time.Minute)
	if got := fmt.Sprint(statedKeys(found)); err != nil || got != "[lasting]" {
		t.Errorf("candidates %s, %v", got, err)
	}
}
