package agenda

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/dunlindb/dunlin/internal/proof/tier"
)

// shelf is a set of keys with their due times. A scan removes the keys that are due.
type shelf struct {
	Agenda
	due   map[string]Due
	bytes int
}

func (s *shelf) set(key string, d Due) {
	s.due[key] = d
	s.Note([]byte(key), d)
}

// pass scans to the last key. It calls interrupt before each key, and returns if that has ended the scan.
func (s *shelf) pass(now int64, interrupt func(sc *Scan, key string) bool) {
	for {
		sc := s.Next(now, Size{Keys: int64(len(s.due)), Bytes: s.bytes})
		if sc == nil {
			return
		}
		snapshot := maps.Clone(s.due)
		for _, key := range slices.Sorted(maps.Keys(snapshot)) {
			if key < sc.From || sc.Until != "" && key >= sc.Until {
				continue
			}
			if interrupt(sc, key) {
				return
			}
			d := snapshot[key]
			if d.By(now) && d == s.due[key] {
				delete(s.due, key)
				d = Never
			}
			sc.Saw([]byte(key), d)
		}
		sc.Finish()
	}
}

// Whatever is written before and during scans, and wherever those pause or fail, a whole pass finds every key that is due.
func TestNoDueKeyIsMissed(t *testing.T) {
	for seed := range tier.AllSeeds(100) {
		r := rand.New(rand.NewPCG(seed, 1))
		s := &shelf{due: map[string]Due{}, bytes: 10 << r.IntN(8)}
		for now := int64(2); now < 100; now++ {
			write := func() { s.set(fmt.Sprint(r.IntN(100)), Due(int64(r.IntN(2))*(now+r.Int64N(20)))) }
			write()
			s.pass(now, func(sc *Scan, key string) bool {
				switch r.IntN(20) {
				case 0:
					sc.Pause([]byte(key))
					return true
				case 1:
					sc.Pause(nil)
					return true
				case 2, 3, 4:
					write()
				}
				return false
			})
			if r.IntN(4) > 0 {
				continue
			}
			for range 2 { // the first one may begin in the middle
				s.pass(now, func(*Scan, string) bool { return false })
			}
			for key, d := range s.due {
				if d.By(now) {
					t.Fatalf("seed %d: %s was due at %d, and is there at %d", seed, key, d, now)
				}
			}
			if len(s.stretches) > 0 && bytesOf(s.stretches[1:]) > 2*s.bytes {
				t.Fatalf("seed %d: %d stretches for %d bytes", seed, len(s.stretches), s.bytes)
			}
		}
	}
}
