package storage

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/proof/tier"
	"github.com/dunlindb/dunlin/internal/storage/record"
	"github.com/dunlindb/dunlin/vclock"
)

// Each merge adds a sibling, so a merge that took its key for new would lose the earlier ones. The cache is too small for any record, and
// the audit is off: the model alone must notice. Commits fail before and after they are done, and the store restarts and drops partitions.
func TestNoStoredKeyPassesForNew(t *testing.T) {
	for seed := range tier.Seeds(16) {
		onMemoryDisk(t, func(t *testing.T, disk *MemoryDisk, open func(Options) *Store) {
			rnd, failing := rand.New(rand.NewPCG(seed, 2)), 0
			o := Options{Partitions: 4, CacheBytes: 1 << 13, noAudit: true, Commit: func(commit func() error) error {
				switch failing {
				case 1:
					return errDisk
				case 2:
					_ = commit()
					return errDisk
				}
				return commit()
			}}
			s, siblings, ruledOut := open(o), map[replica.Key]int{}, 0
			for step := range 250 {
				k := replica.Key{Partition: rnd.IntN(4), Bucket: "b", Key: fmt.Sprint(rnd.IntN(25))}
				if s.seen.Absent(record.EncodeKey(k), nil) {
					ruledOut++
				}
				switch n := rnd.IntN(100); {
				case n < 80:
					if n < 10 {
						failing = 1 + n%2
					}
					_, err := s.Merge(t.Context(), k, peerObject(byte(1+step), 1, "v"), replica.MergeOptions{})
					if err == nil || failing == 2 {
						siblings[k]++
					}
					if failing != 0 { // three failures in a row would end the store
						failing = 0
						must(t, s.PutMeta("m", nil))
					}
				case n < 85:
					must(t, s.Drop(t.Context(), []int{k.Partition}))
					for held := range siblings {
						if held.Partition == k.Partition {
							delete(siblings, held)
						}
					}
				case n < 90:
					must(t, disk.PowerCut())
					s = open(o)
				case n < 95:
					s = open(o)
				default:
					time.Sleep(time.Second)
				}
				if got := len(get(t, s, k).Record.Siblings); got != siblings[k] {
					t.Fatalf("seed %d, step %d: %v has %d siblings, want %d", seed, step, k, got, siblings[k])
				}
			}
			if ruledOut < 20 {
				t.Errorf("seed %d: the filter ruled out only %d keys", seed, ruledOut)
			}
		})
	}
}

// The first count reads only the partitions that the options name.
func TestRecordsThatTheCountMissesAreNotAbsent(t *testing.T) {
	path, k := t.TempDir(), replica.Key{Partition: 7, Bucket: "b", Key: "k"}
	s, d := openTest(t, path, Options{Partitions: 8})
	mustMint(t, s, k, vclock.Write{Value: []byte("v")})
	for _, partitions := range []int{0, 4, 8} {
		closeTest(t, s, d)
		s, d = openTest(t, path, Options{Partitions: partitions})
		if <-s.forest.built; s.seen.Absent(record.EncodeKey(k), func() bool { return false }) {
			t.Errorf("with %d partitions, the key is absent", partitions)
		}
	}
}
