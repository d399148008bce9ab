package coordinator

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/dunlindb/dunlin/ring"
)

// The replicas of a key in a strong bucket differ, as they do during every write. A listing reads the key to judge it. That read
// repairs nothing, because a repair could heal a register's record too early.
func TestAListingOfAStrongBucketJudgesKeysThatDiffer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		defer w.close()
		own := stale(w, "k")
		before := [][]string{own[0].values("k"), own[1].values("k"), own[2].values("k")}
		l := w.ring.Layout()
		l.Strong = []string{"b"}
		var err error
		if w.ring, err = ring.New(l, l.N); err != nil {
			t.Fatal(err)
		}
		if w.first, err = ring.NewEpochs([]*ring.Ring{w.ring}, 1, nil); err != nil {
			t.Fatal(err)
		}
		if page, err := own[0].c.List(t.Context(), ListRequest{Bucket: "b", Limit: 10, R: 3}); err != nil || !slices.Equal(page.Keys, []string{"k"}) {
			t.Errorf("%v, %v", page, err)
		}
		synctest.Wait()
		for i, n := range own {
			if got := n.values("k"); !slices.Equal(got, before[i]) {
				t.Errorf("replica %d was repaired from %q to %q", i, before[i], got)
			}
		}
	})
}
