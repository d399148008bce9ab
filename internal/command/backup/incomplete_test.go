package backup

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/proof/testnode"
)

// fourBuckets returns a node with two keys in each of the buckets a to d.
func fourBuckets(t *testing.T) *client.Client {
	c := testnode.Start(t)
	for _, name := range []string{"a", "b", "c", "d"} {
		put(t, c.Bucket(name), "1", "v", client.Write{})
		put(t, c.Bucket(name), "2", "v", client.Write{})
	}
	return c
}

func refuseQuorum(w http.ResponseWriter) {
	w.Header().Set("Content-Type", "application/problem+json")
	w.WriteHeader(http.StatusServiceUnavailable)
	fmt.Fprint(w, unavailable)
}

func withTries(t *testing.T, c *client.Client, tries int) *client.Client {
	c = must(client.New(c.Endpoints(), client.Options{Tries: tries}))
	t.Cleanup(c.Close)
	return c
}

// withoutQuorum returns a client for which the listings of some buckets fail.
func withoutQuorum(t *testing.T, c *client.Client, buckets ...string) *client.Client {
	return withTries(t, throughProxy(t, c, func(w http.ResponseWriter, r *http.Request, _ []byte) bool {
		lost := slices.Contains(buckets, strings.TrimPrefix(r.URL.Path, "/kv/"))
		if lost {
			refuseQuorum(w)
		}
		return lost
	}), 1)
}

func wantIncomplete(t *testing.T, err error) {
	t.Helper()
	if !errors.Is(err, ErrIncomplete) {
		t.Fatalf("got %v, want an incomplete backup", err)
	}
}

// Bucket b loses its quorum after its first page, and c has none. Only b gets all tries of the client.
func TestAQuorumThatIsLostInMidRunCostsOnlyItsBuckets(t *testing.T) {
	var pagesOfC atomic.Int32
	c := withTries(t, throughProxy(t, fourBuckets(t), func(w http.ResponseWriter, r *http.Request, _ []byte) bool {
		q := r.URL.Query()
		if r.URL.Path == "/kv/c" && q.Get("limit") != "1" {
			pagesOfC.Add(1)
		}
		if r.URL.Path == "/kv/c" || r.URL.Path == "/kv/b" && q.Has("after") {
			refuseQuorum(w)
			return true
		}
		q.Set("limit", "1")
		if r.URL.Path == "/kv/b" {
			r.URL.RawQuery = q.Encode()
		}
		return false
	}), 2)
	var out bytes.Buffer
	_, err := Save(t.Context(), c, Stream{&out}, saveOptions())
	wantIncomplete(t, err)
	saved := memory(out.Bytes())
	if info := must(Verify(t.Context(), saved)); info.Keys != 5 || !strings.Contains(info.Partial(), "buckets b, c") || pagesOfC.Load() > 0 {
		t.Errorf("%+v; %d pages of c were asked for", info, pagesOfC.Load())
	}
	to := testnode.Start(t)
	if res := mustRestore(t, to, saved, RestoreOptions{Buckets: []string{"d"}}); res.Keys != 2 || res.Lacks.Err() != nil {
		t.Errorf("%+v", res)
	}
	if res := mustRestore(t, to, saved, RestoreOptions{Existing: Keep}); res.Keys != 3 || res.Lacks.Err() == nil {
		t.Errorf("%+v", res)
	}
}

// A program that knows no Shortfall looks for "last" in a trailer, and for the last part that a manifest counts.
func TestEarlierProgramsSeeAnIncompleteBackupAsCutOff(t *testing.T) {
	store := must(CreateS3(t.Context(), "s3://backups/b", fakeS3(t)))
	_, err := Save(t.Context(), withoutQuorum(t, fourBuckets(t), "b"), store, saveOptions())
	wantIncomplete(t, err)
	r, parts := must(newPartReader(must(store.Open(t.Context())))), 0
	defer r.unpacker.Close()
	for _, err := r.next(); err == nil; _, err = r.next() {
		if parts++; bytes.Contains(r.text, []byte(`"last"`)) {
			t.Errorf("part %d is %s", parts, r.text)
		}
	}
	var m manifest
	if must(0, json.Unmarshal(must(store.bucket.Get(t.Context(), "b/"+manifestName, 1<<20)), &m)); m.Parts != parts+1 {
		t.Errorf("the manifest counts %d of %d parts", m.Parts, parts)
	}
}

func TestAnIncompleteBackupReplacesNoFullerFile(t *testing.T) {
	c, dir, opt := fourBuckets(t), t.TempDir(), saveOptions()
	opt.Force = true
	for _, step := range []struct{ lost, keys string }{
		{"b", "map[f:6]"},
		{"", "map[f:8]"},
		{"b c", "map[f:8 f.incomplete-1:4]"},
		{"b", "map[f:8 f.incomplete-1:6]"},
		{"c", "map[f:8 f.incomplete-1:6 f.incomplete-2:6]"},
		{"a b c d", "map[f:8 f.incomplete-1:6 f.incomplete-2:6]"},
	} {
		_, err := saveFile(t, withoutQuorum(t, c, strings.Fields(step.lost)...), filepath.Join(dir, "f"), opt)
		keys := map[string]int64{}
		for _, e := range must(os.ReadDir(dir)) {
			keys[e.Name()] = must(Verify(t.Context(), memory(must(os.ReadFile(filepath.Join(dir, e.Name())))))).Keys
		}
		if fmt.Sprint(keys) != step.keys || (err == nil) != (step.lost == "") {
			t.Fatalf("without %q: %v, %v", step.lost, keys, err)
		}
	}
}

func TestAContinuedBackupReadsTheBucketsThatItHadLeftOut(t *testing.T) {
	c := fourBuckets(t)
	for _, lost := range []string{"a", "c"} {
		f := must(CreateFile(filepath.Join(t.TempDir(), "f")))
		defer f.Close()
		_, err := Save(t.Context(), withoutQuorum(t, c, lost), failing{f, 5}, saveOptions())
		wantError(t, err, "the disk is full")
		if info := must(Save(t.Context(), c, f, saveOptions())); info.Keys != 8 || info.Partial() != "" {
			t.Errorf("%+v", info)
		}
	}
}

func TestTheSameCommandCompletesABackupInS3(t *testing.T) {
	const place = "s3://backups/today"
	c, s3 := fourBuckets(t), fakeS3(t)
	for _, step := range []struct {
		lost string
		keys int64
	}{{"c", 6}, {"c d", 6}, {"", 8}} {
		_, err := Save(t.Context(), withoutQuorum(t, c, strings.Fields(step.lost)...), must(CreateS3(t.Context(), place, s3)), saveOptions())
		if info := must(Verify(t.Context(), must(OpenS3(t.Context(), place, s3)))); info.Keys != step.keys || (err == nil) != (step.lost == "") {
			t.Fatalf("without %q: %d keys, %v", step.lost, info.Keys, err)
		}
	}
	_, err := CreateS3(t.Context(), place, s3)
	wantError(t, err, "holds a finished backup")
}

func TestIncompleteBackupsNeitherPruneNorCount(t *testing.T) {
	c := fourBuckets(t)
	var archived atomic.Bool
	s3 := troubledS3(t, func(r *http.Request) bool { return archived.Load() && strings.Contains(r.URL.Path, "/00004-") })
	for _, shelf := range []Shelf{must(DirShelf(t.TempDir())), must(S3Shelf(t.Context(), "s3://backups/nightly", s3))} {
		badNight := func() string {
			place, err := night(t, withoutQuorum(t, c, "b"), shelf)
			wantIncomplete(t, err)
			return place
		}
		one := badNight()
		_, err := Newest(t.Context(), shelf, ignore)
		wantError(t, err, "no complete backup")
		two, three, four := must(night(t, c, shelf)), badNight(), badNight()
		wantShelved(t, shelf, one, two, three, four)
		var notes []string
		if got := must(Newest(t.Context(), shelf, observe(&notes).Note)); got != two || !strings.Contains(fmt.Sprint(notes), four) {
			t.Errorf("the newest is %s; %q", got, notes)
		}
		if l := must(List(t.Context(), shelf))[3]; l.Err != nil || !strings.Contains(l.Partial(), "bucket b") {
			t.Errorf("%+v", l)
		}
		archived.Store(true)
		five := must(night(t, c, shelf))
		archived.Store(false)
		wantShelved(t, shelf, two, three, four, five)
		wantShelved(t, shelf, five, must(night(t, c, shelf)))
	}
}

// A job begins later than another, and ends first with an incomplete backup.
func TestAnOverlappingIncompleteBackupDoesNotCount(t *testing.T) {
	c, shelf := fourBuckets(t), must(DirShelf(t.TempDir()))
	one, three := must(night(t, c, shelf)), ""
	two := must(night(t, c, shelf, func(o *SaveOptions) {
		o.Progress = func(Totals) {
			if three == "" {
				three, _ = night(t, withoutQuorum(t, c, "b"), shelf)
			}
		}
	}))
	wantShelved(t, shelf, one, two, three)
}
