package diskguard

import "testing"

func TestGuardLevel(t *testing.T) {
	for _, c := range []struct {
		free uint64
		old  Level
		want Level
	}{
		{1000, 0, Free}, {999, 0, NoClient}, {500, 0, NoClient}, {499, 0, NoReplica},
		{250, 0, NoReplica}, {249, 0, NoDelete}, {0, 0, NoDelete},
		{1099, NoClient, NoClient}, {1100, NoClient, Free},
		{549, NoReplica, NoReplica}, {550, NoReplica, NoClient}, {1050, NoReplica, NoClient},
		{274, NoDelete, NoDelete}, {275, NoDelete, NoReplica}, {1100, NoDelete, Free},
	} {
		g := &Guard{}
		g.minFree.Store(1000)
		g.free.Store(c.free)
		if got := g.levelNow(c.old); got != c.want {
			t.Errorf("%d free after level %d: %d, want %d", c.free, c.old, got, c.want)
		}
	}
}

func TestMarksOfFreeSpace(t *testing.T) {
	for _, c := range []struct {
		total, reserve, growth uint64 // MiB, as the marks
		want                   [5]uint64
	}{
		{100 << 10, 600, 0, [5]uint64{5120, 2560, 1280, 668, 604}},
		{100 << 10, 600, 9000, [5]uint64{5120, 4160, 1280, 668, 604}},
		{256, 0, 0, [5]uint64{64, 32, 20, 8, 4}},
		{256, 50, 20, [5]uint64{118, 94, 70, 58, 54}},
	} {
		g, err := New(Options{
			Path: "disk", ObjectBytes: 8 << 20, Statfs: func(string) (uint64, uint64, error) { return c.total << 20, c.total << 20, nil },
			Reserve: func() (uint64, uint64) { return c.reserve << 20, c.growth << 20 },
		})
		if err != nil {
			t.Fatal(err)
		}
		for l := NoClient; l <= Nothing; l++ {
			if got := g.Mark(l) >> 20; got != c.want[l-1] {
				t.Errorf("%+v: level %d begins at %d MiB", c, l, got)
			}
		}
	}
}

func TestAutoMinFree(t *testing.T) {
	for total, want := range map[uint64]uint64{
		256 << 20: 64 << 20, 1 << 30: 128 << 20, 4 << 30: 512 << 20, 8 << 30: 1 << 30, 20 << 30: 1 << 30, 100 << 30: 5 << 30,
	} {
		if got := autoMinFree(total); got != want {
			t.Errorf("a disk of %d GiB keeps %d MiB free, want %d", total>>30, got>>20, want>>20)
		}
	}
}

func TestDiskSpace(t *testing.T) {
	free, total, err := Space(t.TempDir())
	if err != nil || free == 0 || total < free {
		t.Errorf("%d of %d, %v", free, total, err)
	}
	if _, _, err := Space("/does/not/exist"); err == nil {
		t.Error("no error for a path that is not there")
	}
}
