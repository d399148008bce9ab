package storage

import (
	"errors"
	"fmt"
	"testing"

	"github.com/dunlindb/dunlin/internal/model/replica"
)

// A bucket gets partitions of its own before each step of a reap round, with and without a kill right after. The round's messages have the earlier number.
func TestNumberDuringAReapRound(t *testing.T) {
	for at := range 3 {
		for _, kill := range []bool{false, true} {
			t.Run(fmt.Sprint("step=", at, ",kill=", kill), func(t *testing.T) {
				ctx, path := t.Context(), t.TempDir()
				s, d := openTest(t, path, Options{Partitions: groupSlices})
				defer func() { closeTest(t, s, d) }()
				k := replica.Key{Partition: 2, Bucket: "x", Key: "k"}
				put(t, s, k, "v")
				old := get(t, s, k).Record.Object
				st := []replica.Statement{tombstone(t, s, k)}
				if ok, err := s.Confirm(ctx, 2, true, st); err != nil || !ok[0] {
					t.Fatal(ok, err)
				}
				number := func(step int) {
					if step != at {
						return
					}
					if err := s.Number(ctx, []string{"x"}); err != nil {
						t.Fatal(err)
					}
					if kill {
						killed := t.TempDir()
						copyDir(t, path, killed)
						closeTest(t, s, d)
						s, d = openTest(t, killed, Options{Partitions: groupSlices})
					}
				}
				number(0)
				ok, err := s.EnterRound(ctx, 2, 1, true, st)
				if err != nil || ok[0] != (at > 0) {
					t.Fatalf("confirmed: %v, %v", ok, err)
				}
				number(1)
				if at == 1 && len(s.Removing(2+groupSlices)) != 1 {
					t.Error("the mark is not found under the new number, and would stay")
				}
				if ok[0] {
					if n, err := s.Remove(ctx, 2, 1, st); n != 1 || err != nil {
						t.Fatal(n, err)
					}
				}
				number(2)
				for _, p := range []int{2, 2 + groupSlices} {
					late := replica.Key{Partition: p, Bucket: "x", Key: "k"}
					if _, err := s.Merge(ctx, late, old, replica.MergeOptions{}); !errors.Is(err, replica.ErrStaleRound) {
						t.Errorf("a late frame for partition %d: %v", p, err)
					}
					if _, err := s.PutHint(ctx, nodeA, late, old, 0); !errors.Is(err, replica.ErrStaleRound) {
						t.Errorf("a late hint for partition %d: %v", p, err)
					}
					if left := s.Removing(p); len(left) > 0 {
						t.Errorf("marked still: %v", left)
					}
				}
				checkPartitionSums(t, s, []replica.Key{k})
			})
		}
	}
}
