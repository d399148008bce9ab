package storage

import (
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/proof/dircopy"

	"github.com/dunlindb/dunlin/vclock"
)

// copyDir makes a crash image: what a process that is killed now leaves.
func copyDir(tb testing.TB, from, to string) {
	tb.Helper()
	if err := dircopy.Dir(from, to); err != nil {
		tb.Fatal(err)
	}
}

// Killed at any moment, a store comes back with every write that it acknowledged, and never mints a dot again.
func TestCrashKeepsWhatWasAcknowledged(t *testing.T) {
	for _, durability := range []Durability{Fsync, OS} {
		t.Run(durability.String(), func(t *testing.T) {
			path := t.TempDir()
			s, _ := openTest(t, path, Options{Durability: durability, Shards: 2})
			var mu sync.Mutex
			acked := make(map[replica.Key]vclock.Minted)
			image := t.TempDir()
			want := make(map[replica.Key]vclock.Minted)
			var wg sync.WaitGroup
			stop := make(chan struct{})
			half := make(chan struct{})
			for w := range 8 {
				wg.Go(func() {
					for i := 0; ; i++ {
						select {
						case <-stop:
							return
						default:
						}
						k := replica.Key{Partition: i % 7, Bucket: fmt.Sprintf("b%d", w%3), Key: fmt.Sprintf("k%d-%d", w, i%50)}
						m, _ := put(t, s, k, fmt.Sprintf("%d", i))
						mu.Lock()
						acked[k] = m
						if len(acked) == 301 { // so seven writers have written, and each bucket has one of them
							select {
							case <-half:
							default:
								close(half)
							}
						}
						mu.Unlock()
					}
				})
			}
			<-half
			mu.Lock()
			for k, m := range acked {
				want[k] = m
			}
			mu.Unlock()
			copyDir(t, path, image) // while the writers go on
			close(stop)
			wg.Wait()

			crashed, d := openTest(t, image, Options{Durability: durability, Shards: 2})
			if id := d.Identity(); id.CleanStop || id.Fresh || id.MayHaveLost != (durability == OS) {
				t.Errorf("identity after a crash: %+v", id)
			}
			incarnations := make(map[uint64]bool)
			for _, sh := range s.shards {
				incarnations[sh.incarnation] = true
			}
			for _, sh := range crashed.shards {
				if incarnations[sh.incarnation] {
					t.Error("an incarnation came back")
				}
			}
			for k, m := range want {
				st := get(t, crashed, k)
				if !st.Record.Context.Covers(m.Dot) {
					t.Errorf("%v: acknowledged %v is gone: %v", k, m.Dot, st.Record.Context)
				}
				again, _ := put(t, crashed, k, "again")
				if again.Dot.Actor == m.Dot.Actor {
					t.Errorf("%v: actor %v continued after a crash", k, again.Dot.Actor)
				}
			}
			if got := crashed.Buckets(); len(got) != 3 {
				t.Errorf("buckets %q", got)
			}
		})
	}
}

// The old process's dots and those of its crash image are all different, key by key.
func TestDotsAreNeverReused(t *testing.T) {
	path, image := t.TempDir(), t.TempDir()
	s, _ := openTest(t, path, Options{})
	dots := make(map[vclock.Dot]bool)
	mint := func(s *Store, k replica.Key) {
		t.Helper()
		m, _ := put(t, s, k, "x")
		if dots[m.Dot] {
			t.Errorf("%v minted twice", m.Dot)
		}
		dots[m.Dot] = true
	}
	keys := []replica.Key{{Partition: 1, Bucket: "b", Key: "k"}, {Partition: 2, Bucket: "b", Key: "l"}}
	for range 3 {
		mint(s, keys[0])
		mint(s, keys[1])
	}
	copyDir(t, path, image)
	mint(s, keys[0]) // lost to the image, seen by peers
	mint(s, keys[1])
	crashed, d := openTest(t, image, Options{})
	for range 3 {
		mint(crashed, keys[0])
	}
	closeTest(t, crashed, d)
	clean, d := openTest(t, image, Options{}) // and after a clean stop
	if id := d.Identity(); !id.CleanStop {
		t.Errorf("identity %+v, want a clean stop", id)
	}
	for range 3 {
		mint(clean, keys[0])
		mint(clean, keys[1])
	}
}

// Killed while badger makes its logs, a store leaves one without a byte. It opens all the same, with all that it had.
func TestKilledWhileMakingLogs(t *testing.T) {
	for _, stubs := range [][]string{{"00099.mem"}, {"000099.vlog"}, {"00099.mem", "000098.vlog", "000099.vlog"}} {
		path, image := t.TempDir(), t.TempDir()
		s, _ := openTest(t, path, Options{})
		k := replica.Key{Partition: 1, Bucket: "b", Key: "k"}
		m, _ := put(t, s, k, "x")
		copyDir(t, path, image)
		for _, name := range stubs {
			if err := os.WriteFile(filepath.Join(image, dataName, name), nil, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		for range 2 {
			again, d := openTest(t, image, Options{})
			if st := get(t, again, k); !st.Record.Context.Covers(m.Dot) {
				t.Errorf("%q: acknowledged %v is gone", stubs, m.Dot)
			}
			closeTest(t, again, d)
		}
	}
}
