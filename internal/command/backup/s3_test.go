package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
	"pgregory.net/rapid"

	"github.com/dunlindb/dunlin/internal/proof/property"
)

// troubledS3 starts a store that refuses the requests for which denies returns true.
func troubledS3(t *testing.T, denies func(*http.Request) bool) S3Options {
	opt := fakeS3(t)
	store := gofakes3.New(s3mem.New(), gofakes3.WithAutoBucket(true)).Server()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if denies(r) {
			w.WriteHeader(http.StatusForbidden)
		} else {
			store.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(server.Close)
	opt.Endpoint = server.URL
	return opt
}

func TestWholePartsInS3CountWithoutTheOthers(t *testing.T) {
	var unreadable atomic.Bool
	ctx, opt := t.Context(), troubledS3(t, func(r *http.Request) bool {
		return unreadable.Load() && strings.HasSuffix(r.URL.Path, nameOfPart(3))
	})
	store := must(CreateS3(ctx, "s3://backups/b", opt))
	info := fill(t, store)
	check := func(refusal string, keys int64) {
		t.Helper()
		src := must(OpenS3(ctx, "s3://backups/b", opt))
		_, err := Verify(ctx, src)
		wantError(t, err, refusal)
		if got := must(scan(ctx, src, true, nil)); got.Keys != keys || len(got.Damages) == 0 || len(got.Buckets) != 4 {
			t.Errorf("%s: %+v", refusal, got)
		}
	}
	check("unfinished", 6)
	for text, refusal := range map[string]string{"{": "is damaged", `{"parts":8,"total":{"keys":7,"bytes":6}}`: "counts 7 keys"} {
		must(0, store.put(ctx, manifestName, []byte(text)))
		check(refusal, 6)
		must(0, store.remove(ctx, []string{manifestName}))
	}
	must(0, store.put(ctx, manifestName, []byte(`{"dunlin_backup":1,"parts":8,"total":{"keys":6,"bytes":6}}`))) // of release 0.3
	must(Verify(ctx, must(OpenS3(ctx, "s3://backups/b", opt))))
	must(0, errors.Join(store.remove(ctx, []string{manifestName}), store.Commit(ctx, info)))
	unreadable.Store(true)
	check("Access Denied", 5)
	must(0, store.remove(ctx, []string{manifestName, nameOfPart(1), nameOfPart(2)}))
	unreadable.Store(false)
	check("part 1 is missing", 5)
}

// job does with a store what Save does, and pauses before each step. It saves the keys 0 to 5, and the extra ones.
func job(ctx context.Context, store Store, id string, restart bool, extra []string, pause func()) (err error) {
	var info Info
	if pause(); !restart {
		info, err = Verify(ctx, store)
		if _, damaged := errors.AsType[*DamageError](err); err != nil && !damaged {
			return err
		}
	}
	pause()
	if err := store.Truncate(ctx, info.last.Part, info.Size); err != nil {
		return err
	}
	if info.last.Part == 0 {
		info = sampleInfo(id)
	}
	keys := slices.DeleteFunc(append(extra, "0", "1", "2", "3", "4", "5"), func(key string) bool { return key <= string(info.last.After) })
	for !info.last.Last {
		bucket, n := "a", min(3, len(keys))
		if info.last.Part == 0 || n == 0 {
			bucket, n = "", 0
		}
		part := nextPart(&info, bucket, keys[:n]...)
		keys = keys[n:]
		pause()
		if err := store.Append(ctx, info.last.Part, part); err != nil {
			return err
		}
	}
	pause()
	if info, err = Verify(ctx, store); err != nil {
		return err
	}
	pause()
	return store.Commit(ctx, info)
}

func TestTwoJobsOnOnePathLoseNoKeyUnnoticed(t *testing.T) {
	var careless atomic.Bool
	ctx, paths := t.Context(), 0
	shelf := must(S3Shelf(ctx, "s3://backups", troubledS3(t, func(r *http.Request) bool {
		if careless.Load() {
			r.Header.Del("If-None-Match")
		}
		return false
	})))
	property.Check(t, func(r *rapid.T) {
		paths++
		name, errs := fmt.Sprint(paths), make([]error, 2)
		careless.Store(rapid.Bool().Draw(r, "the store ignores If-None-Match"))
		var steps []func() (int, bool)
		for i, extra := range [][]string{nil, {"!"}} {
			store, restart := must(shelf.Create(ctx, name)), rapid.Bool().Draw(r, "restart")
			step, stop := iter.Pull(func(yield func(int) bool) {
				errs[i] = job(ctx, store, fmt.Sprint(i), restart, extra, func() { yield(0) })
			})
			defer stop()
			steps = append(steps, step)
		}
		for turn := 0; len(steps) > 0; turn++ {
			i := turn % len(steps)
			for range rapid.IntRange(1, 8).Draw(r, "steps") {
				if _, more := steps[i](); !more {
					steps = slices.Delete(steps, i, i+1)
					break
				}
			}
		}
		var lines []byte
		src, err := shelf.Open(ctx, name)
		if err == nil {
			_, err = scan(ctx, src, false, func(p part) error {
				lines = append(lines, p.lines...)
				return nil
			})
		}
		if err != nil && !careless.Load() && (errs[0] == nil || errs[1] == nil) {
			r.Fatalf("the jobs ended with %v, and left %v", errs, err)
		}
		for key := range 6 {
			if err == nil && !strings.Contains(string(lines), fmt.Sprintf(`"key":"%d"`, key)) {
				r.Fatalf("key %d is not in %s", key, lines)
			}
		}
	})
}

// The first job is discarded by the second, which has fewer parts, and then stores one more part.
func TestAStrayPartDoesNotSpoilAFinishedBackup(t *testing.T) {
	ctx, opt := t.Context(), fakeS3(t)
	one, two := must(CreateS3(ctx, "s3://backups/b", opt)), must(CreateS3(ctx, "s3://backups/b", opt))
	steps := 0
	err := job(ctx, one, "one", false, []string{"!"}, func() {
		if steps++; steps == 7 {
			must(0, job(ctx, two, "two", true, nil, func() {}))
		}
	})
	wantError(t, err, "another job")
	if info := must(Verify(ctx, must(OpenS3(ctx, "s3://backups/b", opt)))); info.Keys != 6 {
		t.Errorf("%+v", info)
	}
}

func TestAShelfListsOpensAndRemoves(t *testing.T) {
	ctx := t.Context()
	var stuck atomic.Bool
	inS3 := must(S3Shelf(ctx, "s3://backups/nightly/", troubledS3(t, func(r *http.Request) bool {
		return stuck.Load() && r.Method == http.MethodDelete && strings.HasSuffix(r.URL.Path, nameOfPart(2))
	})))
	for _, shelf := range []Shelf{must(DirShelf(t.TempDir())), inS3} {
		lists := func(want string) {
			t.Helper()
			var got string
			for _, b := range must(shelf.List(ctx)) {
				got += fmt.Sprint(b.Name, ":", b.Finished && b.Size > 0, " ")
			}
			if got != want {
				t.Errorf("%s holds %s, want %s", shelf.Place(""), got, want)
			}
		}
		for _, name := range []string{"b", "a", "ab"} {
			store := must(shelf.Create(ctx, name))
			if info := fill(t, store); name != "b" {
				must(0, store.Commit(ctx, info))
			}
			if file, ok := store.(io.Closer); ok {
				if name == "b" && !errors.Is(shelf.Remove(ctx, name), ErrBusy) {
					t.Error("a running backup was removed")
				}
				must(0, file.Close())
			}
		}
		_, err := shelf.Create(ctx, "a")
		wantError(t, err, "holds a finished backup")
		lists("a:true ab:true b:false ")
		if shelf == inS3 {
			stuck.Store(true)
			wantError(t, shelf.Remove(ctx, "a"), "Access Denied")
			lists("a:false ab:true b:false ")
			stuck.Store(false)
		}
		must(0, errors.Join(shelf.Remove(ctx, "a"), shelf.Remove(ctx, "b"), shelf.Remove(ctx, "none")))
		lists("ab:true ")
		must(Verify(ctx, must(shelf.Open(ctx, "ab"))))
	}
}

// The first job finishes while the second one, which has found no manifest, waits to repeat its first delete.
func TestARestartDeletesNothingOfABackupThatHasJustFinished(t *testing.T) {
	var finish atomic.Pointer[func()]
	store := gofakes3.New(s3mem.New(), gofakes3.WithAutoBucket(true)).Server()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if f := finish.Load(); r.Method == http.MethodDelete && finish.CompareAndSwap(f, nil) && f != nil {
			(*f)()
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		store.ServeHTTP(w, r)
	}))
	defer server.Close()
	ctx, opt := t.Context(), fakeS3(t)
	opt.Endpoint = server.URL
	one, two := must(CreateS3(ctx, "s3://backups/b", opt)), must(CreateS3(ctx, "s3://backups/b", opt))
	info := fill(t, one)
	finish.Store(new(func() { must(0, one.Commit(ctx, info)) }))
	wantError(t, two.Truncate(ctx, 0, 0), "another backup is writing")
	if _, err := Verify(ctx, must(OpenS3(ctx, "s3://backups/b", opt))); err != nil {
		t.Error(err)
	}
}
