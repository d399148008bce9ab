package coordinator

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/dunlindb/dunlin/internal/model/quorum"
)

func TestAListingNamesTheKeysOnWhichPrimariesDiffer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		defer w.close()
		own, _ := w.primaries("k")
		write := func(key string, level int) {
			if _, err := w.put(own[0], PutRequest{Key: key, Write: value("v"), W: level}); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
		}
		write("equal", 3)
		write("differs", 3)
		w.setFault(func(_, _ int, _ string) *fault { return &fault{Lost: true} })
		write("differs", 1)
		write("lone", 1)
		w.setFault(func(_, _ int, _ string) *fault { return nil })
		page, err := own[1].c.List(t.Context(), ListRequest{Bucket: "b", Limit: 10, R: quorum.All, Compare: true})
		if err != nil || len(page.Keys) != 3 || !slices.Equal(page.Uneven, []string{"differs", "lone"}) {
			t.Errorf("%+v, %v", page, err)
		}
	})
}
