package backup

import (
	"bytes"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/config"
	"github.com/dunlindb/dunlin/internal/proof/testnode"
	"github.com/dunlindb/dunlin/internal/proof/tier"
)

// nodeWithSet imitates a node whose only key, in a bucket of sets, has a value. It counts the listings.
func nodeWithSet(t *testing.T, value string, listings *int) *client.Client {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/kv/") {
			*listings++
		}
		w.Header().Set("Dunlin-Node", "n1")
		_ = json.NewEncoder(w).Encode(map[string]any{
			"members": []any{}, "buckets": []any{map[string]any{"bucket": "tags", "type": "set"}},
			"keys": []any{map[string]any{"key": "k", "value": value, "content_type": "application/json"}},
		})
	}))
	t.Cleanup(node.Close)
	return testnode.Connect(t, node.URL)
}

// set returns a set. Each element counts for about 20 bytes, and has 10 as JSON.
func set(elements int) string {
	names := make([]string, elements)
	for i := range names {
		names[i] = strconv.Itoa(1e6 + i)
	}
	return string(must(json.Marshal(names)))
}

func TestATypedValueThatNoRestoreCanWriteFailsTheCheck(t *testing.T) {
	saveTo := func(path, value string) error {
		f := must(CreateFile(path))
		defer f.Close()
		_, err := Save(t.Context(), nodeWithSet(t, value, new(int)), f, saveOptions())
		return err
	}
	good, bad := filepath.Join(t.TempDir(), "good"), filepath.Join(t.TempDir(), "bad")
	olderThanTheType := strings.Repeat("x", 2<<20)
	if err := errors.Join(saveTo(good, olderThanTheType), saveTo(good, set(40_000))); err != nil {
		t.Fatal(err)
	}
	before := must(os.ReadFile(good))
	wantError(t, saveTo(good, set(60_000)), good+" is kept")
	if !bytes.Equal(before, must(os.ReadFile(good))) {
		t.Error("the good backup was replaced")
	}
	wantError(t, saveTo(bad, set(60_000)), `key "k" of bucket tags`)
	if _, err := Check(t.Context(), memory(must(os.ReadFile(bad)))); !errors.Is(err, ErrUnrestorable) {
		t.Errorf("got %v", err)
	}
	var piped bytes.Buffer
	_, err := Save(t.Context(), nodeWithSet(t, set(60_000), new(int)), Stream{&piped}, saveOptions())
	wantError(t, err, `key "k" of bucket tags`)
	must(Verify(t.Context(), memory(piped.Bytes())))
}

func TestNightsWithATooLargeValueKeepOneRestorableBackupMore(t *testing.T) {
	shelf := must(DirShelf(t.TempDir()))
	small, large := nodeWithSet(t, "[]", new(int)), nodeWithSet(t, set(60_000), new(int))
	must(night(t, small, shelf))
	good := must(night(t, small, shelf))
	for range 4 {
		_, err := night(t, large, shelf)
		wantError(t, err, `key "k" of bucket tags`)
	}
	if all := must(shelf.List(t.Context())); len(all) != 3 || shelf.Place(all[0].Name) != good || !strings.HasPrefix(all[1].Name, "00005") {
		t.Errorf("the shelf has %v", all)
	}
}

func TestAMajorityOfOneRegionIsAMinorityOfTwo(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Dunlin-Node", "n1")
		_, _ = w.Write([]byte(`{"members":[{"name":"t1","region":"tokyo"},{"name":"n1","region":"nyc"}],"users":[],"keys":[],` +
			`"buckets":[{"bucket":"b","n":3}]}`))
	}))
	defer node.Close()
	for r, want := range map[string]bool{"2": true, "3": true, "4": false, "local": false} {
		opt := saveOptions()
		opt.R = r
		if info := must(Save(t.Context(), testnode.Connect(t, node.URL), Stream{new(bytes.Buffer)}, opt)); info.Minority != want {
			t.Errorf("r=%s of 6: partial is %t", r, info.Minority)
		}
	}
}

func TestABackupWaitsForAMemberThatRestarts(t *testing.T) {
	var asked atomic.Int32
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		answer := map[string]any{"members": []any{}, "buckets": []any{}}
		if r.URL.Path == "/buckets" && asked.Add(1) <= 2 {
			answer["missing"] = []string{"n2"}
		}
		_ = json.NewEncoder(w).Encode(answer)
	}))
	defer node.Close()
	c, opt := testnode.Connect(t, node.URL), saveOptions()
	_, err := Save(t.Context(), c, Stream{new(bytes.Buffer)}, opt)
	wantError(t, err, "n2 did not answer")
	opt.Patience = time.Hour
	if _, err := Save(t.Context(), c, Stream{new(bytes.Buffer)}, opt); err != nil || asked.Load() != 3 {
		t.Errorf("after %d lists of buckets: %v", asked.Load(), err)
	}
}

func TestASmallBucketIsListedOnce(t *testing.T) {
	listings := 0
	if save(t, nodeWithSet(t, "[]", &listings)); listings != 1 {
		t.Errorf("%d listings", listings)
	}
}

// JSON takes six bytes for a zero byte, so the page with these siblings has 72 MB.
func TestLargeSiblingsOfZeroBytesAreSaved(t *testing.T) {
	tier.Heavy(t)
	tier.SkipRace(t, "a page of 72 MB may take longer than a backup waits for it")
	c := testnode.Start(t, func(c *config.Config) { c.MaxValue = config.MaxMaxValue })
	const size = 6_000_000
	for range 2 {
		put(t, c.Bucket("bitmaps"), "a", string(make([]byte, size)), client.Write{})
	}
	put(t, c.Bucket("bitmaps"), "b", "", client.Write{})
	opt, counted := saveOptions(), int64(0)
	opt.Begin = func(total int64) { counted = total }
	var out bytes.Buffer
	must(Save(t.Context(), c, Stream{&out}, opt))
	if info := must(Check(t.Context(), memory(out.Bytes()))); info.Totals != (Totals{2, 2 * size}) || counted != 2 {
		t.Errorf("%+v, %d keys counted", info.Totals, counted)
	}
}

func TestReadingAMinorityIsPartial(t *testing.T) {
	for r, want := range map[string]bool{"one": true, "1": true, "2": true, "3": false, "quorum": false, "local": false, "all": false} {
		if got := isMinority(r, client.Properties{"n": 4.0}, 1); got != want {
			t.Errorf("r=%s of 4: %t", r, got)
		}
	}
}

func TestKeysAreCountedInTheLongestPages(t *testing.T) {
	var counts atomic.Int32
	c := throughProxy(t, fourBuckets(t), func(_ http.ResponseWriter, r *http.Request, _ []byte) bool {
		switch q := r.URL.Query(); {
		case q.Has("values"):
			q.Set("limit", "1") // so that the backup counts
			r.URL.RawQuery = q.Encode()
		case q.Get("limit") == "10000":
			counts.Add(1)
		}
		return false
	})
	opt, counted := saveOptions(), int64(0)
	opt.Begin = func(total int64) { counted = total }
	if must(Save(t.Context(), c, Stream{&bytes.Buffer{}}, opt)); counted != 8 || counts.Load() != 4 {
		t.Errorf("%d keys counted in %d long pages", counted, counts.Load())
	}
}
