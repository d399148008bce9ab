package bulk

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"time"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/proof/testnode"
)

// runImport imports in with the options, and also returns the notes and refusals.
func runImport(t *testing.T, c *client.Client, opt ImportOptions, in io.Reader) (p Progress, said string, err error) {
	t.Helper()
	opt.Source, opt.Input = keyValue, in
	opt.Note = func(text string) { said += text + "\n" }
	opt.Refused = func(at string, err error) { said += fmt.Sprintf("%s: %v\n", at, err) }
	im, err := OpenImport(opt)
	if err != nil {
		t.Fatal(err)
	}
	err = im.Run(t.Context(), c)
	return im.Progress(), said, err
}

// The nodes still remember the Idempotency-Keys of the first run, and the state file says that its records are finished.
func TestAnEditedFileIsImportedWhole(t *testing.T) {
	c := testnode.Start(t, fsync)
	const first, edited = "key,value\ndeleted,1\nchanged,2\nedited,3\nsame,4\n", "key,value\ndeleted,1\nchanged,2\nedited,9\nsame,4\n"
	for kind, properties := range map[string]client.Properties{
		"siblings": {"conflict": "siblings"}, "lww": {"conflict": "lww"}, "counter": {"type": "counter"}, "strong": {"consistency": "strong"},
	} {
		for _, end := range []string{"complete", "stopped", "killed"} {
			b := c.Bucket(kind + "-" + end)
			setProperties(t, b, properties)
			opt := ImportOptions{Bucket: kind + "-" + end, State: filepath.Join(t.TempDir(), "state"), Writer: WriterOptions{Existing: NoSiblings}}
			var in io.Reader = strings.NewReader(first)
			if end != "complete" {
				in = io.MultiReader(in, iotest.ErrReader(errors.New("broken")))
			}
			if p, _, _ := runImport(t, c, opt, in); p.Acked != 4 {
				t.Fatalf("%s: %+v", opt.Bucket, p)
			}
			if st, _, _ := readState(opt); end == "killed" { // before the progress was saved
				st.Through = 0
				_ = st.write(opt.State)
			}
			_, err := b.Delete(t.Context(), "deleted", client.Write{})
			if err != nil {
				t.Fatal(err)
			}
			writeAll(t, c, WriterOptions{Existing: Replace}, textRecord(opt.Bucket, "changed", "7"))
			if kind == "siblings" {
				opt.Writer.Existing = Replace
			}
			if p, said, err := runImport(t, c, opt, strings.NewReader(edited)); err != nil || p.Failed > 0 {
				t.Errorf("%s: %v %s", opt.Bucket, err, said)
			}
			wantTexts(t, b, map[string]string{"deleted": "1", "changed": "2", "edited": "9", "same": "4"})
		}
	}
}

func TestImportCountsAWriteWhoseAnswerWasLost(t *testing.T) {
	c := testnode.Start(t)
	var lose sync.Once
	lossy := throughProxy(t, c, func(w http.ResponseWriter, r *http.Request, body []byte, node http.Handler) {
		lost := false
		if bytes.Contains(body, []byte(`"op":"put"`)) {
			lose.Do(func() { lost = true })
		}
		if lost {
			node.ServeHTTP(httptest.NewRecorder(), r)
			fmt.Fprintln(w, `{"status":504}`)
			return
		}
		node.ServeHTTP(w, r)
	})
	if p := importText(t, lossy, "b", "key,value\nk,v\n"); p.Acked != 1 || p.Bytes != 1 {
		t.Errorf("%+v", p)
	}
	wantTexts(t, c.Bucket("b"), map[string]string{"k": "v"})
}

func TestStateOfTheLatestReleaseIsResumed(t *testing.T) {
	opt := ImportOptions{Cluster: "c", Bucket: "b", State: filepath.Join(t.TempDir(), "state")}
	const text = `{"format":1,"cluster":"c","bucket":"b","fields":"\"key\" \"value\" false","source":"S","size":90,"through":2,"offset":39,` +
		`"chain":"7fc9","done":{"4":"163a"},"blank":0,"failed":0,"complete":false,"lines":0}`
	if err := os.WriteFile(opt.State, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if st, resumed, err := readState(opt); err != nil || !resumed || st.Source != "S" || st.Through != 2 {
		t.Errorf("%+v, %t, %v", st, resumed, err)
	}
}

func TestImportMakesNoSilentSiblings(t *testing.T) {
	c := testnode.Start(t)
	const text = "key,value\nedited,new\nedited,newer\nsame,v\ntwice,a\ntwice,b\n"
	for existing, want := range map[Existing]struct {
		edited                    string
		conflicts, kept, siblings int64
	}{
		NoSiblings: {"old", 2, 0, 1},
		Keep:       {"old", 0, 2, 1},
		AddMissing: {"new|newer|old", 0, 0, 3},
		Replace:    {"new|newer", 0, 0, 2},
	} {
		opt := ImportOptions{Bucket: fmt.Sprint("b", existing), Writer: WriterOptions{Existing: existing}}
		importText(t, c, opt.Bucket, "key,value\nedited,old\nsame,v\n")
		p, said, err := runImport(t, c, opt, strings.NewReader(text))
		if err != nil || p.Conflicts != want.conflicts || p.Failed != want.conflicts || p.Kept != want.kept || p.Siblings != want.siblings {
			t.Errorf("choice %d: %+v, %v, %s", existing, p, err, said)
		}
		wantTexts(t, c.Bucket(opt.Bucket), map[string]string{"edited": want.edited, "same": "v", "twice": "a|b"})
	}
	setProperties(t, c.Bucket("lww"), client.Properties{"conflict": "lww"})
	siblings := strings.NewReader(`{"key":"k","siblings":[{"value":"a"},{"value":"b"}]}`)
	if _, said, _ := runImport(t, c, ImportOptions{Bucket: "lww"}, siblings); !strings.Contains(said, "only the newest") {
		t.Errorf("siblings were dropped, and the import said %q", said)
	}
}

func TestARecordThatMatchesOneSiblingAdmitsNoOthers(t *testing.T) {
	c := testnode.Start(t)
	opt := ImportOptions{Bucket: "b", Writer: WriterOptions{Existing: NoSiblings}}
	importText(t, c, "b", "key,value\nedited,a\nedited,b\nstopped,a\nstopped,b\n")
	p, said, err := runImport(t, c, opt, strings.NewReader("key,value\nedited,a\nedited,c\nstopped,a\nstopped,b\nstopped,c\n"))
	if err != nil || p.Conflicts != 1 {
		t.Errorf("%+v, %v, %s", p, err, said)
	}
	wantTexts(t, c.Bucket("b"), map[string]string{"edited": "a|b", "stopped": "a|b|c"})
}

func TestAWrongClockStopsAnImportOfValuesThatExpire(t *testing.T) {
	c := testnode.Start(t)
	for want, by := range map[string]time.Duration{"ahead of": -2 * time.Hour, "behind": 2 * time.Hour} {
		skewed := throughProxy(t, c, func(w http.ResponseWriter, r *http.Request, _ []byte, node http.Handler) {
			w.Header().Set("Date", time.Now().Add(by).UTC().Format(http.TimeFormat))
			node.ServeHTTP(w, r)
		})
		importText(t, skewed, "b", "key,value\nlasting,v\n")
		text := "key,value,expires\nk,v," + instant(time.Now().Add(-time.Hour))
		p, _, err := runImport(t, skewed, ImportOptions{Bucket: "b"}, strings.NewReader(text))
		if !strings.Contains(fmt.Sprint(err), want) || p.Expired > 0 {
			t.Errorf("%+v, %v", p, err)
		}
		text = "key,value,expires\nlate,v," + instant(time.Now().Add(3*time.Hour)) // alive by both clocks
		p, said, err := runImport(t, skewed, ImportOptions{Bucket: "b"}, strings.NewReader(text))
		if err != nil || p.Acked != 1 || !strings.Contains(said, "clock differs") {
			t.Errorf("%+v, %v, %s", p, err, said)
		}
	}
}

func TestImportGivesValuesTheExpiryOfTheFile(t *testing.T) {
	c := testnode.Start(t)
	later := time.Now().Add(48 * time.Hour).Truncate(time.Second)
	writeAll(t, c, WriterOptions{}, textRecord("from", "k", "v"))
	for _, asCSV := range []bool{false, true} {
		to := fmt.Sprint("to-", asCSV)
		setProperties(t, c.Bucket(to), client.Properties{"ttl": "1h"})
		expires := func(text string) time.Time {
			importText(t, c, to, text)
			got := siblingsOf(t, c.Bucket(to))["k"]
			if len(got) != 1 {
				t.Fatalf("%s: %+v", text, got)
			}
			return got[0].Expires
		}
		if got := expires(`{"key":"k","value":"v","content_type":"text/plain"}`); got.IsZero() {
			t.Error("a record without the field expires did not get the bucket's ttl")
		}
		if got := expires(export(t, c, "from", ExportOptions{CSV: asCSV})); !got.IsZero() {
			t.Errorf("%s: the copy expires at %s", to, got)
		}
		if got := expires("key,value,content_type,expires\nk,v,text/plain," + instant(later)); !got.Equal(later) {
			t.Errorf("%s: the edited record expires at %s", to, got)
		}
	}
}

func TestImportConvertsEqualValuesToTheBucketsType(t *testing.T) {
	c := testnode.Start(t)
	const text = `{"key":"ann","value":{"name":"Ann"}}`
	importText(t, c, "users", text)
	setProperties(t, c.Bucket("users"), client.Properties{"type": "document"})
	importText(t, c, "users", text)
	results, err := c.Batch(t.Context(), []client.Op{client.PatchOp("users", "ann", map[string]int{"age": 31})}, client.Batch{})
	if err != nil || results[0].Problem != nil {
		t.Fatal(err, results)
	}
	wantTexts(t, c.Bucket("users"), map[string]string{"ann": `{"age":31,"name":"Ann"}`})
}

// The command computes its percentage from Done, so records that only wait in the queue must not count.
func TestProgressCountsOnlyFinishedRecords(t *testing.T) {
	im := &Import{pending: map[int64]bool{}}
	record := line{number: 1, length: 24}
	im.admit(record)
	im.admit(line{number: 2, length: 1, blank: true})
	if got := im.Progress().Done; got != 1 {
		t.Errorf("%d bytes are done while the record waits, want the blank line's 1", got)
	}
	if err := im.finish(record, Result{Outcome: Stored}); err != nil {
		t.Fatal(err)
	}
	if got := im.Progress().Done; got != 25 {
		t.Errorf("%d bytes are done after the record's result, want 25", got)
	}
}

func TestImportNotesSurprises(t *testing.T) {
	c := testnode.Start(t)
	setProperties(t, c.Bucket("b"), client.Properties{"conflict": "lww", "ttl": "1h"})
	for text, want := range map[string]string{
		"key,value\na,1\nb,2\n":            "",
		"key,value\na,1\nb,2\na,3\nb,4\n":  `line 4: an earlier record has the key "a", too`,
		"Key,Value,Expires\na,1,12/29\n":   `"Expires" is not stored`,
		"Key,Value,Encoding\na,1,latin1\n": `"Encoding" is not stored`,
	} {
		p, said, err := runImport(t, c, ImportOptions{Bucket: "b"}, strings.NewReader(text))
		if err != nil || p.Failed > 0 || !strings.Contains(said, want) || strings.Count(said, "\n") != min(len(want), 1) {
			t.Errorf("%q: %+v, %v, %s", text, p, err, said)
		}
	}
	for bucket, want := range map[string]int64{"b": 2, "lasting": 0} {
		if p := importText(t, c, bucket, "key,value,expires\nx,1,\ny,1,\n"); p.NoTTL != want {
			t.Errorf("%s: %+v", bucket, p)
		}
	}
}

func TestColumnsMatchInAnyCase(t *testing.T) {
	c, later := testnode.Start(t), time.Now().Add(time.Hour).Truncate(time.Second)
	importText(t, c, "b", "KEY,Value,Encoding,Key_Encoding,CONTENT_TYPE,Expires\naw==,dg==,base64,base64,text/html,"+instant(later))
	got := siblingsOf(t, c.Bucket("b"))["k"]
	if len(got) != 1 || string(got[0].Value) != "v" || got[0].ContentType != "text/html" || !got[0].Expires.Equal(later) {
		t.Errorf("%+v", got)
	}
}
