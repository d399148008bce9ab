package index

import (
	"errors"
	"os"
	"testing"
	"time"

	"github.com/dgraph-io/badger/v4/table"
)

// The last merge had only deletions, and made no table. After a start, badger numbers on from the highest table that is listed, so it uses the
// number of a merged table again. The process is killed while it writes that table.
func TestAReusedNumberIsNoTableOfTheLastMerge(t *testing.T) {
	bubble(t, func(t *testing.T) {
		dir := t.TempDir()
		run := func(level0 int, fn func(*Index)) {
			x := openTest(t, dir, func(s *Settings) { small(s); s.Level0 = level0 })
			fn(x)
			if err := x.Close(time.Minute); err != nil {
				t.Fatal(err)
			}
			if cut, err := Check(dir); cut || err != nil {
				t.Fatal(cut, err)
			}
		}
		merge := func(*Index) { time.Sleep(time.Minute) }
		run(8, func(x *Index) { set(t, x, 0) })
		run(1, merge) // table 1 becomes 2
		run(8, func(x *Index) {
			if err := x.update(func(t Txn) error { return t.Delete([]byte("other")) }); err != nil {
				t.Fatal(err)
			}
		})
		run(1, merge) // table 3 becomes none
		run(8, func(x *Index) {
			image := t.TempDir()
			begun := make([]byte, 1000) // badger gives a file its size first
			if err := errors.Join(copyTables(dir, image), os.WriteFile(table.NewFilename(3, image), begun, 0o600)); err != nil {
				t.Fatal(err)
			}
			wantAtLeast(t, image, 1)
			addTable(t, x, 1)
			if _, err := os.Stat(table.NewFilename(3, dir)); err != nil {
				t.Errorf("badger did not use the number again: %v", err)
			}
		})
	})
}
