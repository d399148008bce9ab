package coordinator

import (
	"encoding/hex"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/dunlindb/dunlin/internal/proof/tier"
	"github.com/dunlindb/dunlin/vclock"
)

// randomKey returns from least to most bytes, of which the extremes are likely.
func randomKey(rnd *rand.Rand, least, most int) string {
	b := make([]byte, least+rnd.IntN(most-least+1))
	for i := range b {
		b[i] = "\x00ab\xff"[rnd.IntN(4)]
	}
	return string(b)
}

// writeMissingOne writes a key, and then puts one primary back to what it held before.
func writeMissingOne(t *testing.T, w *world, rnd *rand.Rand, key string, write vclock.Write) {
	own, _ := w.primaries(key)
	late := own[1+rnd.IntN(2)]
	k := late.stored(late.key(key))
	before, held := late.records[k]
	if _, err := w.put(own[0], PutRequest{Key: key, Write: write, W: 3}); err != nil {
		t.Fatal(err)
	}
	synctest.Wait()
	if delete(late.records, k); held {
		late.records[k] = before
	}
}

// The members' pages end at different keys, and most keys are missing or outdated at one primary.
func TestRangesMatchASortedMap(t *testing.T) {
	for seed := range tier.Seeds(8) {
		synctest.Test(t, func(t *testing.T) {
			rnd, w := rand.New(rand.NewPCG(seed, 0)), newWorld(t, 5)
			defer w.close()
			live := map[string]bool{}
			for range 400 {
				key := randomKey(rnd, 1, 5)
				if _, known := live[key]; known {
					continue
				}
				writeMissingOne(t, w, rnd, key, value("v"))
				if live[key] = rnd.IntN(3) == 0; !live[key] {
					own, _ := w.primaries(key)
					seen := own[0].records[own[0].stored(own[0].key(key))].Context
					writeMissingOne(t, w, rnd, key, vclock.Write{Deleted: true, Context: vclock.Context{Vector: seen}})
				}
			}
			for range 20 {
				req := ListRequest{
					Bucket: "b", Prefix: randomKey(rnd, 0, rnd.IntN(2)), After: randomKey(rnd, 0, 2*rnd.IntN(2)), Before: randomKey(rnd, 0, 3),
					Reverse: rnd.IntN(2) == 0, Limit: 1 + rnd.IntN(40), R: 2,
				}
				want := slices.DeleteFunc(slices.Sorted(maps.Keys(live)), func(key string) bool {
					return !live[key] || !strings.HasPrefix(key, req.Prefix) || key <= req.After || req.Before != "" && key >= req.Before
				})
				if req.Reverse {
					slices.Reverse(want)
				}
				var got []string
				for next, more := "", true; more; more = next != "" {
					page, err := w.nodes[rnd.IntN(5)].c.List(t.Context(), req.From(next))
					if err != nil || len(page.Keys) > req.Limit {
						t.Fatalf("seed %d, %#v: %d keys, %v", seed, req, len(page.Keys), err)
					}
					got, next = append(got, page.Keys...), page.Next
				}
				if !slices.Equal(got, want) {
					t.Fatalf("seed %d, %#v:\n got %q\nwant %q", seed, req, got, want)
				}
			}
		})
	}
}

func TestAReverseListingSaysWhichMembersLackNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		defer w.close()
		req := ListRequest{Bucket: "b", Reverse: true, Limit: 10, R: 2}
		w.nodes[1].nameless = true
		if _, err := w.nodes[0].c.List(t.Context(), req); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		w.nodes[0].nameless = true
		if _, err := w.nodes[0].c.List(t.Context(), req); err == nil || strings.Count(err.Error(), "index of names") != 2 {
			t.Errorf("got %v", err)
		}
	})
}

func FuzzRangeMessage(f *testing.F) {
	m := rangeMessage{epoch: 300, query: ListQuery{Bucket: "b", Prefix: "p", After: "pq", Before: "pz", Reverse: true, Limit: 1000}}
	if got, want := hex.EncodeToString(m.encode()), "9801cd012ca162a170a27071cd03e8a2707ac3"; got != want {
		f.Errorf("the format is %s, and was %s", got, want)
	}
	f.Add(m.encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		m, err := decodeRange(b)
		if err != nil {
			return
		}
		again, err := decodeRange((*rangeMessage)(&m).encode())
		if err != nil || again.query.Before != m.query.Before || again.query.Reverse != m.query.Reverse || again.query.Limit > maxListed {
			t.Fatalf("%+v, %+v, %v", m, again, err)
		}
	})
}
