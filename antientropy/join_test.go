package antientropy

import (
	"context"
	"slices"
	"testing"

	"github.com/dunlindb/dunlin/internal/model/replica"

	"pgregory.net/rapid"

	"github.com/dunlindb/dunlin/internal/proof/property"
	"github.com/dunlindb/dunlin/vclock"
)

// pages is a Replica that lists fixed keys in pages of any size.
type pages struct {
	Replica
	all  []replica.KeyEntry
	size int
}

func (p *pages) Keys(_ context.Context, q KeyQuery) ([]replica.KeyEntry, bool, error) {
	var out []replica.KeyEntry
	for _, k := range p.all {
		if compareCursors(replica.Cursor{Bucket: k.Bucket, Key: k.Key}, q.After) > 0 {
			out = append(out, k)
		}
	}
	n := min(p.size, q.Limit, len(out))
	return out[:n], n < len(out), nil
}

func drawSet(t *rapid.T, name string) (map[replica.Cursor]byte, []replica.KeyEntry) {
	set := rapid.MapOf(rapid.Custom(func(t *rapid.T) replica.Cursor {
		return replica.Cursor{Bucket: rapid.SampledFrom([]string{"a", "ab", "b"}).Draw(t, "bucket"), Key: rapid.StringMatching(`[a-c]{1,3}`).Draw(t, "key")}
	}), rapid.ByteRange(1, 3)).Draw(t, name)
	var list []replica.KeyEntry
	for c, v := range set {
		list = append(list, replica.KeyEntry{Bucket: c.Bucket, Key: c.Key, Digest: vclock.Digest{v}})
	}
	slices.SortFunc(list, func(a, b replica.KeyEntry) int {
		return compareCursors(replica.Cursor{Bucket: a.Bucket, Key: a.Key}, replica.Cursor{Bucket: b.Bucket, Key: b.Key})
	})
	return set, list
}

// Walking two paged lists together finds exactly the difference of the two sets, whatever the pages.
func TestJoinIsTheDifferenceOfSets(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		mine, mineList := drawSet(t, "mine")
		theirs, theirList := drawSet(t, "theirs")
		own := newLocalList(&pages{all: mineList, size: rapid.IntRange(1, 5).Draw(t, "own page")}, span{}, func(*replica.KeyEntry) {})
		remote := &pages{all: theirList, size: rapid.IntRange(1, 5).Draw(t, "their page")}

		type pair struct{ mine, theirs byte }
		got := make(map[replica.Cursor]pair)
		for after, more := (replica.Cursor{}), true; more; {
			var l list
			l.entries, l.more, _ = remote.Keys(context.Background(), KeyQuery{After: after, Limit: 100})
			err := join(context.Background(), own, l, func(m, o *replica.KeyEntry) {
				var c replica.Cursor
				var p pair
				if m != nil {
					c, p.mine = replica.Cursor{Bucket: m.Bucket, Key: m.Key}, m.Digest[0]
				}
				if o != nil {
					c, p.theirs = replica.Cursor{Bucket: o.Bucket, Key: o.Key}, o.Digest[0]
				}
				if _, twice := got[c]; twice {
					t.Fatalf("%v came twice", c)
				}
				got[c] = p
			})
			if err != nil {
				t.Fatal(err)
			}
			if more = l.more; more {
				last := l.entries[len(l.entries)-1]
				after = replica.Cursor{Bucket: last.Bucket, Key: last.Key}
			}
		}
		all := make(map[replica.Cursor]pair)
		for c, v := range mine {
			all[c] = pair{mine: v, theirs: theirs[c]}
		}
		for c, v := range theirs {
			all[c] = pair{mine: mine[c], theirs: v}
		}
		if len(all) != len(got) {
			t.Fatalf("%d keys, want %d", len(got), len(all))
		}
		for c, p := range all {
			if got[c] != p {
				t.Fatalf("%v: %v, want %v", c, got[c], p)
			}
		}
	})
}
