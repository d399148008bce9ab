package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/command/bulk"
	"github.com/dunlindb/dunlin/internal/config"
	"github.com/dunlindb/dunlin/internal/proof/testnode"
)

// memory is a backup in memory.
type memory []byte

func (m memory) Open(context.Context) (io.ReadCloser, error) {
	return io.NopCloser(bytes.NewReader(m)), nil
}

// observe returns an Observer that collects notes.
func observe(notes *[]string) Observer {
	return Observer{Begin: func(int64) {}, Progress: func(Totals) {}, Note: func(text string) { *notes = append(*notes, text) }}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func put(t *testing.T, b *client.Bucket, key, text string, opt client.Write) {
	t.Helper()
	if _, err := b.Put(t.Context(), key, []byte(text), opt); err != nil {
		t.Fatal(err)
	}
}

// filled returns a node with buckets of several kinds.
func filled(t *testing.T) *client.Client {
	t.Helper()
	c := testnode.Start(t)
	must(c.Bucket("cache").SetProperties(t.Context(), client.Properties{"conflict": "lww", "ttl": "1h", "w": 1}))
	must(c.Bucket("empty").SetProperties(t.Context(), client.Properties{"session": true}))
	put(t, c.Bucket("cache"), "expiring", "v", client.Write{})
	put(t, c.Bucket("cache"), "lasting", "v", client.Write{NoTTL: true})
	for i := range 40 {
		put(t, c.Bucket("people"), fmt.Sprintf("user/%02d", i), strings.Repeat("x", i), client.Write{ContentType: "text/plain"})
	}
	for _, text := range []string{"same", "same", "\xff\x00"} {
		put(t, c.Bucket("people"), "\xfe\n", text, client.Write{ContentEncoding: "gzip", TTL: time.Hour})
	}
	return c
}

// contents returns a line for the properties and for each value of all buckets.
func contents(t *testing.T, c *client.Client) (lines []string) {
	t.Helper()
	buckets, _, err := c.BucketProperties(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for name, p := range buckets {
		lines = append(lines, Describe(p))
		for e, err := range c.Bucket(name).All(t.Context(), client.List{Values: true}) {
			for _, v := range bulk.LiveValues(must(e, err)) {
				lines = append(lines, fmt.Sprintf("%s %q %q %s %s %v", name, e.Key, v.Bytes, v.ContentType, v.ContentEncoding, v.Expires))
			}
		}
	}
	slices.Sort(lines)
	return lines
}

func saveOptions() SaveOptions {
	return SaveOptions{Cluster: "c", Observer: observe(new([]string)), partBytes: 500}
}

func save(t *testing.T, c *client.Client) memory {
	t.Helper()
	var out bytes.Buffer
	must(Save(t.Context(), c, Stream{&out}, saveOptions()))
	return out.Bytes()
}

func restore(t *testing.T, c *client.Client, src Source, opt RestoreOptions) (res Restored, notes []string, err error) {
	t.Helper()
	if opt.Existing == "" {
		opt.Existing = Refuse
	}
	opt.Observer, opt.VerifyAll = observe(&notes), true
	opt.Failed = func(_, key string, err error) { notes = append(notes, fmt.Sprint(key, ": ", err)) }
	res, err = Restore(t.Context(), c, src, opt)
	return res, notes, err
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want %q", err, text)
	}
}

// failing is a Store that loses the second half of a part.
type failing struct {
	Store
	part int
}

func (f failing) Append(ctx context.Context, number int, part []byte) error {
	if number == f.part {
		return errors.Join(errors.New("the disk is full"), f.Store.Append(ctx, number, part[:len(part)/2]))
	}
	return f.Store.Append(ctx, number, part)
}

// fakeS3 starts a store in this process, and makes sure that no keys of this machine are read.
func fakeS3(t *testing.T) S3Options {
	t.Setenv("AWS_ACCESS_KEY_ID", "id")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	t.Setenv("AWS_REGION", "us-east-1")
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", filepath.Join(t.TempDir(), "none"))
	objects := s3mem.New()
	if err := objects.CreateBucket("backups"); err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(gofakes3.New(objects).Server())
	t.Cleanup(server.Close)
	return S3Options{Endpoint: server.URL}
}

func TestAnInterruptedBackupIsContinuedAndRestored(t *testing.T) {
	from, path, s3 := filled(t), filepath.Join(t.TempDir(), "b"), fakeS3(t)
	file := must(CreateFile(path))
	defer file.Close()
	for store, open := range map[Store]func() (Source, error){
		file: func() (Source, error) { return OpenFile(path) },
		must(CreateS3(t.Context(), "s3://backups/a/b", s3)): func() (Source, error) { return OpenS3(t.Context(), "s3://backups/a/b/", s3) },
	} {
		opt := saveOptions()
		_, err := Save(t.Context(), from, failing{store, 5}, opt)
		wantError(t, err, "the disk is full")
		unfinished, err := open()
		if err == nil {
			_, err = Verify(t.Context(), unfinished)
		}
		wantError(t, err, "unfinished")
		opt.Cluster = "other"
		_, err = Save(t.Context(), from, store, opt)
		wantError(t, err, "give --restart")

		var notes []string
		opt.Cluster, opt.Observer = "c", observe(&notes)
		if info := must(Save(t.Context(), from, store, opt)); info.Keys != 43 || len(notes) != 2 || !strings.HasPrefix(notes[1], "continuing") {
			t.Errorf("%d keys, %q", info.Keys, notes)
		}
		to := testnode.Start(t)
		if res, notes, err := restore(t, to, must(open()), RestoreOptions{}); err != nil || res.Keys != 43 || res.Checked != 43 || len(notes) > 0 {
			t.Errorf("%+v, %q, %v", res, notes, err)
		}
		if diff := cmp.Diff(contents(t, from), contents(t, to)); diff != "" {
			t.Error(diff)
		}
	}
	_, err := CreateS3(t.Context(), "s3://backups/a/b", s3)
	wantError(t, err, "holds a finished backup")
	_, err = CreateS3(t.Context(), "s3://typo/a", s3)
	wantError(t, err, "bucket does not exist")
}

func TestABackupReplacesOnlyABackup(t *testing.T) {
	c, path := filled(t), filepath.Join(t.TempDir(), "b")
	for range 2 {
		f := must(CreateFile(path))
		_, err := CreateFile(path)
		wantError(t, err, "another backup is writing")
		_, _ = Save(t.Context(), c, failing{f, 3}, SaveOptions{Cluster: "other", Force: true, Observer: observe(new([]string))})
		opt := saveOptions()
		opt.Restart, opt.Buckets, opt.Prefix = true, []string{"people"}, "user/1"
		if info := must(Save(t.Context(), c, f, opt)); info.Keys != 10 || len(info.Buckets) != 1 || f.Close() != nil {
			t.Errorf("%+v", info)
		}
	}
	if err := os.WriteFile(path, []byte("key,value\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	_, err := CreateFile(path)
	wantError(t, err, "is no backup")
	_, err = CreateFile(filepath.Join(path+"s", "b"))
	wantError(t, err, "the directory "+path+"s does not exist")
	_, err = Save(t.Context(), c, Stream{io.Discard}, SaveOptions{Buckets: []string{"typo"}})
	wantError(t, err, `there is no bucket "typo"`)
}

func TestRestoreTreatsExistingKeysAsAsked(t *testing.T) {
	c := filled(t)
	saved, before, people := save(t, c), contents(t, c), c.Bucket("people")
	damage := func() {
		must(people.Delete(t.Context(), "user/01", client.Write{}))
		put(t, people, "user/02", "changed", client.Write{Replace: true})
	}
	damage()
	res, _, err := restore(t, c, saved, RestoreOptions{})
	if wantError(t, err, "holds keys already"); res.Begun {
		t.Error("the restore has begun")
	}
	res, _, err = restore(t, c, saved, RestoreOptions{Existing: Keep})
	if got := must(must(people.Get(t.Context(), "user/02", client.Read{})).Value()); err != nil || res.Keys != 1 || res.Kept != 42 || string(got) != "changed" {
		t.Errorf("%+v, %v, %s", res, err, got)
	}
	if got := must(people.Get(t.Context(), "user/01", client.Read{})); len(got.Siblings) != 1 {
		t.Errorf("the deleted key has become %+v", got.Siblings)
	}
	for range 2 { // the second restore is no repetition of the first
		damage()
		if _, _, err := restore(t, c, saved, RestoreOptions{Existing: Replace}); err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(before, contents(t, c)); diff != "" {
			t.Error(diff)
		}
	}
	_, _, err = restore(t, c, saved, RestoreOptions{Into: "copy"})
	wantError(t, err, "choose one with --bucket")
	if res, _, err := restore(t, c, saved, RestoreOptions{Buckets: []string{"people"}, Prefix: "user/3", Into: "copy"}); err != nil || res.Keys != 10 {
		t.Errorf("%+v, %v", res, err)
	}
}

func TestSiblingsThatABucketDropsAreReported(t *testing.T) {
	c := filled(t)
	must(c.Bucket("last").SetProperties(t.Context(), client.Properties{"conflict": "lww"}))
	var saved bytes.Buffer
	must(Save(t.Context(), c, Stream{&saved}, SaveOptions{Observer: observe(new([]string))})) // one part, of which a sample is read back
	var failed []string
	must(Restore(t.Context(), c, memory(saved.Bytes()), RestoreOptions{
		Buckets: []string{"people"}, Into: "last", Existing: Refuse, Observer: observe(new([]string)),
		Failed: func(_, key string, _ error) { failed = append(failed, key) },
	}))
	if !slices.Equal(failed, []string{"\xfe\n"}) {
		t.Errorf("failed keys: %q", failed)
	}
}

func TestAValueThatTooFewReplicasShowIsNotSaved(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"keys":[{"key":"k","value":"stale","degraded":true}]}`)
	}))
	defer node.Close()
	s := &saver{client: must(client.New([]string{node.URL}, client.Options{}))}
	defer s.client.Close()
	s.info.Buckets = []Bucket{{Name: "b"}}
	wantError(t, s.list(t.Context(), trailer{}, true, func(p page) error { return p.err }), "too few replicas")
}

func TestMissingMembersMarkOnlyABackupThatMayLackABucket(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"n":3,"buckets":[{"bucket":"b"}],"missing":["n1"]}`)
	}))
	defer node.Close()
	s := &saver{client: testnode.Connect(t, node.URL)}
	wantError(t, must(s.catalogue(t.Context())).Shortfall.Err(), "n1 did not answer")
	s.Buckets = []string{"b", "unlisted"}
	_, err := s.catalogue(t.Context())
	wantError(t, err, "n1 did not answer")
	s.Buckets = []string{"b"}
	if cat := must(s.catalogue(t.Context())); len(cat.Buckets) != 1 || !cat.Shortfall.IsZero() {
		t.Errorf("%+v", cat)
	}
}

func TestABackupOfOneRegionSaysSo(t *testing.T) {
	lists := make(chan string, 100)
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/kv/") {
			lists <- r.URL.Path + " " + r.FormValue("r")
		}
		w.Header().Set("Dunlin-Node", "n1")
		_, _ = io.WriteString(w, `{"members":[{"name":"t1","region":"tokyo"},{"name":"n1","region":"nyc"}],"users":[],"keys":[],`+
			`"buckets":[{"bucket":"b"},{"bucket":"s","consistency":"strong"}]}`)
	}))
	defer node.Close()
	c := must(client.New([]string{node.URL}, client.Options{}))
	defer c.Close()
	for r, want := range map[string]struct{ region, r string }{"": {"nyc", "local"}, "all": {"", "all"}} {
		var notes []string
		var out bytes.Buffer
		must(Save(t.Context(), c, Stream{&out}, SaveOptions{R: r, Observer: observe(&notes)}))
		if info := must(Verify(t.Context(), memory(out.Bytes()))); info.Region != want.region || (len(notes) > 0) != (want.region != "") {
			t.Errorf("r=%q: region %q, notes %q", r, info.Region, notes)
		}
		for len(lists) > 0 {
			if got := <-lists; got != "/kv/b "+want.r && got != "/kv/s " {
				t.Errorf("r=%q: listed %s", r, got)
			}
		}
	}
}

func TestAStrongBucketIsRestoredAsOne(t *testing.T) {
	fsync := func(c *config.Config) { c.Durability = config.DurabilityFsync }
	from, to := testnode.Start(t, fsync), testnode.Start(t, fsync)
	locks := from.Bucket("locks")
	if err := SetProperties(t.Context(), from, locks, client.Properties{"consistency": "strong", "ttl": "1h"}); err != nil {
		t.Fatal(err)
	}
	put(t, locks, "small", "v", client.Write{})
	put(t, locks, "large", strings.Repeat("\xff", 1<<20), client.Write{NoTTL: true}) // too large for a batch
	saved := save(t, from)
	for _, existing := range []Existing{Refuse, Replace, Keep} {
		res, notes, err := restore(t, to, saved, RestoreOptions{Existing: existing})
		if err != nil || res.Keys+res.Kept != 2 || len(notes) != 1 || !strings.Contains(notes[0], "new versions and fences") {
			t.Errorf("%s: %+v, %q, %v", existing, res, notes, err)
		}
		if !slices.Equal(contents(t, from), contents(t, to)) {
			t.Errorf("%s: %.200q", existing, contents(t, to))
		}
	}
}

func TestADamagedBackupWritesNothingUnlessAsked(t *testing.T) {
	saved, to := save(t, filled(t)), testnode.Start(t)
	parts := splitParts(saved)
	parts[3][len(parts[3])/2] ^= 1
	_, _, err := restore(t, to, saved, RestoreOptions{})
	if wantError(t, err, "part 4 is damaged"); len(contents(t, to)) > 0 {
		t.Errorf("the cluster holds %q", contents(t, to))
	}
	res, _, err := restore(t, to, saved, RestoreOptions{SkipDamaged: true})
	if err != nil || len(res.Damages) != 1 || res.Keys < 35 || res.Keys >= 43 {
		t.Errorf("%+v, %v", res, err)
	}
}
