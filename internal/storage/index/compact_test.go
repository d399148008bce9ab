package index

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

func TestCompact(t *testing.T) {
	for name, base := range map[string]int64{"one level": 128 << 20, "two levels": 1 << 20} {
		t.Run(name, func(t *testing.T) { testCompact(t, base) })
	}
}

func testCompact(t *testing.T, base int64) {
	const keys, size = 300, 10_000
	check := func(err error) {
		if t.Helper(); err != nil {
			t.Fatal(err)
		}
	}
	errFull, dir := errors.New("full"), t.TempDir()
	var full atomic.Bool
	o := Options{
		Logger: slog.New(slog.DiscardHandler), Shared: []byte("k150"),
		Tune: func(s *Settings) { s.Memtable, s.LargestValue, s.BaseLevel = 1<<20, 16<<10, base },
		Room: func(bytes uint64) error {
			if bytes > 0 && full.Load() {
				return errFull
			}
			return nil
		},
	}
	x, err := Open(dir, o)
	check(err)
	defer func() { check(x.Close(time.Minute)) }()
	key := func(i int) []byte { return fmt.Appendf(nil, "k%03d", i) }
	for i := range keys {
		check(x.update(func(t Txn) error { return t.Set(key(i), make([]byte, size)) }))
	}
	check(x.Flush(t.Context(), t.Context().Err))
	var beside sync.WaitGroup
	beside.Go(func() {
		for range 2000 {
			if err := x.update(func(t Txn) error { return t.Set([]byte("beside"), nil) }); err != nil {
				t.Error(err)
			}
		}
	})
	err = x.Compact(t.Context())
	beside.Wait()
	if u := x.Usage(); err != nil || u.Upper != 0 || u.Tables < keys*size {
		t.Fatalf("%+v, %v", u, err)
	}

	for i := 1; i < keys; i++ {
		check(x.update(func(t Txn) error { return t.Delete(key(i)) }))
	}
	check(x.Flush(t.Context(), t.Context().Err))
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	full.Store(true)
	a, b := x.Compact(ended), x.Compact(t.Context())
	if !errors.Is(a, context.Canceled) || !errors.Is(b, errFull) || x.Usage().Upper == 0 {
		t.Fatalf("without time: %v; without room: %v", a, b)
	}
	full.Store(false)
	if check(x.Compact(t.Context())); x.Usage().Tables > keys*size/10 {
		t.Errorf("after the deletions: %+v", x.Usage())
	}

	check(x.Close(time.Minute))
	x, err = Open(dir, o)
	check(err)
	now, left := x.Snapshot(), ""
	defer now.Discard()
	if check(now.Each(nil, func(key, _ []byte) error { left += string(key) + " "; return nil })); left != "beside k000 " {
		t.Errorf("the index has %q", left)
	}
}

// Another program fills the disk during a merge. The merge waits, but neither the caller nor a reader does.
func TestACompactionWithoutRoomHoldsNobodyUp(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	x, err := Open(t.TempDir(), Options{Logger: slog.New(slog.DiscardHandler), Room: func(bytes uint64) error {
		if bytes > 0 {
			return nil
		}
		cancel()
		return errors.New("full")
	}})
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(x.update(func(t Txn) error { return t.Set([]byte("k"), nil) }), x.Flush(ctx, ctx.Err)); err != nil {
		t.Error(err)
	}
	if u := x.Usage(); u.Tables > 200<<10 {
		t.Errorf("an almost empty table takes %d bytes", u.Tables)
	}
	err = x.Compact(ctx)
	now := x.Snapshot()
	_, found, _ := now.Get([]byte("k"))
	now.Discard()
	if closed := x.Close(time.Minute); !errors.Is(err, context.Canceled) || !found || closed != nil {
		t.Errorf("Compact: %v; found: %v; Close: %v", err, found, closed)
	}
}
