package diskguard

import "testing"

func TestGuardLevel(t *testing.T) {
	for _, c := range []struct {
		free uint64
		old  Level
		want Level
	}{
		{1000, 0, Free}, {999, 0, NoClient}, {500, 0, NoClient}, {499, 0, NoReplica},
		{250, 0, NoReplica}, {249, 0, Nothing}, {0, 0, Nothing},
		{1099, NoClient, NoClient}, {1100, NoClient, Free},
		{549, NoReplica, NoReplica}, {550, NoReplica, NoClient}, {1050, NoReplica, NoClient},
		{274, Nothing, Nothing}, {275, Nothing, NoReplica}, {1100, Nothing, Free},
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
	g := &Guard{floor: 400}
	g.minFree.Store(1000)
	g.reserve.Store(300)
	if a, b, c := g.Mark(NoClient), g.Mark(NoReplica), g.Mark(Nothing); a != 1000 || b != 500 || c != 400 {
		t.Errorf("marks %d, %d, %d", a, b, c)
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
