package backup

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/proof/testnode"
)

func saveFile(t *testing.T, c *client.Client, path string, opt SaveOptions) (Info, error) {
	f := must(CreateFile(path))
	defer f.Close()
	return Save(t.Context(), c, f, opt)
}

// unchained returns a backup without the fields that the first programs did not write.
func unchained(t *testing.T, saved memory) (parts [][]byte) {
	r := must(newPartReader(must(saved.Open(t.Context()))))
	defer r.unpacker.Close()
	for p, err := r.next(); err == nil; p, err = r.next() {
		p.Previous, p.Catalogue = "", nil
		lines := bytes.Replace(p.lines, []byte(`"rights":"anonymous",`), nil, 1)
		parts = append(parts, must(pack(must(newPacker()), bytes.NewBuffer(lines), &p.trailer)))
	}
	return parts
}

func TestASmallRReplacesFilesThatDoNotRecordTheirR(t *testing.T) {
	c, path, opt := testnode.Start(t), filepath.Join(t.TempDir(), "b"), saveOptions()
	put(t, c.Bucket("b"), "k", "v", client.Write{})
	parts := unchained(t, save(t, c))
	must(0, os.WriteFile(path, slices.Concat(parts...), 0o600))
	must(0, os.WriteFile(path+partialSuffix, slices.Concat(parts[:2]...), 0o600))
	opt.R = "1"
	if info, err := saveFile(t, c, path, opt); err != nil || !info.Minority || info.Keys != 1 {
		t.Errorf("%+v, %v", info, err)
	}
}

func TestADamagedFileIsReplacedLikeAWholeOne(t *testing.T) {
	c, path := testnode.Start(t), filepath.Join(t.TempDir(), "b")
	put(t, c.Bucket("b"), "k", "v", client.Write{})
	saved := save(t, c)
	saved[50] ^= 1
	for _, damaged := range []memory{saved[:30], saved} {
		must(0, os.WriteFile(path, damaged, 0o600))
		if _, err := saveFile(t, c, path, saveOptions()); err != nil {
			t.Error(err)
		}
	}
	must(0, os.WriteFile(path, saved, 0o600))
	other := saveOptions()
	other.Cluster = "other"
	_, err := saveFile(t, c, path, other)
	wantError(t, err, "another cluster")
}
