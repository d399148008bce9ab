package storage

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/proof/tier"
	"github.com/dunlindb/dunlin/vclock"
)

func keyedWrite(id int, size int) vclock.Write {
	return vclock.Write{Value: []byte(noise("", size)), ID: vclock.WriteID{Key: [16]byte{byte(id)}, Client: true}, LastWriteWins: true}
}

func mustMint(t *testing.T, s *Store, k replica.Key, w vclock.Write) {
	t.Helper()
	_, _, err := s.Mint(t.Context(), k, w, nil)
	must(t, err)
}

// After a restart, the count finds the records that have expired as a whole, and the scrub finds the rest.
func TestTheSweeperFindsItsWork(t *testing.T) {
	for _, restart := range []bool{false, true} {
		var clock logClock
		path, o := t.TempDir(), Options{Partitions: 2, Durability: OS, Now: clock.now}
		s, d := openTest(t, path, o)
		expiring := vclock.Write{Value: bytes.Repeat([]byte(noise("", 1000)), 5), Expiry: clock.now().Add(time.Minute).UnixMilli()}
		mustMint(t, s, logKey("expired"), expiring)
		put(t, s, logKey("beside"), "stays")
		mustMint(t, s, logKey("beside"), expiring)
		for i := range 100 {
			mustMint(t, s, logKey("busy"), keyedWrite(i, 100))
		}
		digest := get(t, s, logKey("busy")).Digest
		if restart {
			closeTest(t, s, d)
			s, _ = openTest(t, path, o)
			<-s.forest.built
			scrubAll(t, s)
		}
		<-s.forest.built
		for _, step := range []struct {
			after       time.Duration
			least, most int64
		}{{59 * time.Second, 13_000, 14_000}, {59 * time.Minute, 3000, 4000}, {2 * time.Second, 100, 700}} {
			clock.pass(step.after)
			must(t, s.sweeper.sweep(t.Context(), clock.now(), SweepDeps{}))
			if c, _ := s.Contents(); c.Bytes < step.least || c.Bytes > step.most {
				t.Errorf("restart %v, step %+v: %+v", restart, step, c)
			}
		}
		if c, _ := s.Contents(); c.Keys != 2 || c.Tombstones != 1 || get(t, s, logKey("busy")).Digest != digest {
			t.Errorf("restart %v: %+v, or the notes were part of the digest", restart, c)
		}
	}
}

// The keys that expire lie between the others, and each remembers its request for an hour. The store has the load of one partition in 32.
func TestScansFollowWhatExpires(t *testing.T) {
	const untouched, perSweep = 60_000 / 32, 20
	var clock logClock
	s, r := openMemory(t, Options{Partitions: 32, Now: clock.now}), rand.New(rand.NewPCG(tier.Seed(), 1))
	<-s.forest.built
	for range untouched {
		put(t, s, logKey(fmt.Sprint(r.Uint64())), "v")
	}
	var reaped, before int
	for step := range int(90 * time.Minute / sweepEvery) {
		w := keyedWrite(1, 500)
		w.Expiry = clock.now().Add(time.Minute).UnixMilli()
		for range perSweep {
			mustMint(t, s, logKey(fmt.Sprint(r.Uint64())), w)
		}
		clock.pass(sweepEvery)
		if must(t, s.sweeper.sweep(t.Context(), clock.now(), SweepDeps{})); step%8 > 0 {
			continue
		}
		found, _, err := s.Candidates(t.Context(), 1, 0, clock.now(), time.Minute)
		if must(t, err); reaped+len(found) == 0 {
			before = recordsScanned(t, s)
			continue
		}
		confirmed, err := s.EnterRound(t.Context(), 1, uint64(step), true, found)
		if err != nil || slices.Contains(confirmed, false) {
			t.Fatal(confirmed, err)
		}
		n, err := s.Remove(t.Context(), 1, uint64(step), found)
		must(t, err)
		reaped += n
	}
	scanned := recordsScanned(t, s) - before
	if t.Logf("%d records scanned, %d reaped", scanned, reaped); scanned >= 15*reaped {
		t.Fail()
	}
}
