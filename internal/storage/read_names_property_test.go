package storage

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/proof/tier"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// Listings equal a sorted map, whatever happens to the store. Commits take virtual time, so writes run beside the steps of a rebuild.
func TestListingsEqualASortedMap(t *testing.T) {
	t.Parallel()
	seen := make(map[string]int)
	for seed := range tier.Seeds(16) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := &namesModel{
					t: t, rnd: rand.New(rand.NewPCG(seed, 1)), disk: NewMemoryDisk(ring.NodeID{15: 1}, "test"),
					all: make(map[replica.Key]ListEntry), seen: seen,
				}
				m.open()
				defer m.close()
				for range 300 {
					m.step()
					m.compare()
					if err := m.s.CheckNames(); err != nil {
						t.Fatal(err)
					}
				}
			})
		})
	}
	for _, what := range []string{"reverse page", "refused", "write during a rebuild", "reaped"} {
		if seen[what] == 0 {
			t.Errorf("no seed had the case %q", what)
		}
	}
}

const modelSlices = 32

var modelBuckets = []string{"b", "b\x01", "ba", "\xff"}

// namesModel is a store, and the entries that it must list.
type namesModel struct {
	t    *testing.T
	rnd  *rand.Rand
	disk *MemoryDisk
	s    *Store
	all  map[replica.Key]ListEntry // by slice
	seen map[string]int
}

func (m *namesModel) open() {
	slow := func(commit func() error) error {
		time.Sleep(time.Millisecond)
		return commit()
	}
	cache := []int64{-1, 1 << 12, 1 << 16}[m.rnd.IntN(3)] // for no record, some, or all
	s, err := Open(m.disk.Open(), Options{Partitions: modelSlices, Commit: slow, CacheBytes: cache})
	m.must(err)
	m.s = s
}

func (m *namesModel) close() {
	m.must(errors.Join(m.s.Close(), m.disk.Close()))
	time.Sleep(time.Hour) // badger's last timers
}

func (m *namesModel) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

// word has few letters, so that words are prefixes of each other. They include the lowest byte and the highest.
func (m *namesModel) word(least, most int) string {
	b := make([]byte, least+m.rnd.IntN(most-least+1))
	for i := range b {
		b[i] = "\x00\x01a\xff"[m.rnd.IntN(4)]
	}
	return string(b)
}

func (m *namesModel) write(deleted bool) replica.Statement {
	k := replica.Key{Bucket: modelBuckets[m.rnd.IntN(len(modelBuckets))], Key: m.word(1, 3)}
	for _, c := range []byte(k.Key) {
		k.Partition = (k.Partition*7 + int(c) + 3) % modelSlices
	}
	if !m.s.names.Complete() {
		m.seen["write during a rebuild"]++
	}
	_, ack, err := m.s.Mint(m.t.Context(), m.s.outside(k), vclock.Write{Deleted: deleted, LastWriteWins: true}, nil)
	m.must(err)
	m.all[k] = ListEntry{Key: k.Key, Digest: ack.Digest}
	return replica.Statement{Key: m.s.outside(k), Digest: ack.Digest}
}

func (m *namesModel) step() {
	ctx := m.t.Context()
	switch n := m.rnd.IntN(100); {
	case n < 75:
		m.write(n < 15)
	case n < 85:
		st := m.write(true)
		removed, err := m.s.Remove(ctx, st.Key.Partition, 0, []replica.Statement{st})
		if m.must(err); removed != 1 {
			m.t.Fatalf("%+v was not reaped", st.Key)
		}
		delete(m.all, m.s.at(st.Key))
		m.seen["reaped"]++
	case n < 89:
		p := m.rnd.IntN(modelSlices * (1 + len(m.s.Numbered())))
		m.must(m.s.Drop(ctx, []int{p}))
		maps.DeleteFunc(m.all, func(k replica.Key, _ ListEntry) bool { return m.s.partition(k) == p })
	case n < 90:
		m.must(m.s.Number(ctx, modelBuckets[:min(2, len(m.s.Numbered())+1)]))
	case n < 93:
		m.s.names.Distrust("test")
	case n < 95:
		m.must(m.s.Close())
		m.open()
	case n < 98:
		m.must(m.disk.PowerCut())
		_ = m.s.Close() // it cannot note a clean stop
		m.open()
	default:
		leaveAsEarlierRelease(m.t, m.s)
		m.open()
	}
}

// compare pages through a random range.
func (m *namesModel) compare() {
	r := ListRequest{
		Bucket: modelBuckets[m.rnd.IntN(len(modelBuckets))], Prefix: m.word(0, 2*m.rnd.IntN(2)), After: m.word(0, 3*m.rnd.IntN(2)),
		Before: m.word(0, 3*m.rnd.IntN(2)), Reverse: m.rnd.IntN(2) == 0, Limit: 1 + m.rnd.IntN(12), MaxBytes: m.rnd.IntN(2) * m.rnd.IntN(200),
	}
	for slice, share := 0, 1+m.rnd.IntN(4); slice < modelSlices; slice++ {
		if m.rnd.IntN(4) < share {
			r.Partitions = append(r.Partitions, slice)
		}
	}
	want := slices.DeleteFunc(modelList(m.all, r), func(e ListEntry) bool { return r.Before != "" && e.Key >= r.Before })
	if r.Reverse {
		slices.Reverse(want)
	}
	for i, slice := range r.Partitions {
		r.Partitions[i] = m.s.groups().of(slice, r.Bucket)
	}
	for more := true; more; {
		complete := m.s.names.Complete()
		page, err := m.s.List(m.t.Context(), r)
		if errors.Is(err, replica.ErrNoNames) && r.Reverse && !complete {
			m.seen["refused"]++
			return
		}
		m.must(err)
		n := len(page.Entries)
		same := func(a, b ListEntry) bool { return a.Key == b.Key && a.Digest == b.Digest }
		if n > min(r.Limit, len(want)) || n == 0 && len(want) > 0 || r.MaxBytes == 0 && n < min(r.Limit, len(want)) ||
			!slices.EqualFunc(page.Entries, want[:n], same) || page.More != (n < len(want)) {
			m.t.Fatalf("%#v:\n%#v\nwant a beginning of\n%#v", r, page, want)
		}
		if want, more = want[n:], page.More; more && r.Reverse {
			r.Before = page.Entries[n-1].Key
			m.seen["reverse page"]++
		} else if more {
			r.After = page.Entries[n-1].Key
		}
	}
}
