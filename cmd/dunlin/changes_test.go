package main

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
)

// feedPages are the answers of a node, by cursor. The cursor "old" has ended, "off" finds no feed, and any other is refused.
// The cursors "dropped" and "back" belong to a dropped bucket. After "back", the bucket has a feed again.
var feedPages = map[string]string{
	"":    `{"changes":[{"key":"a","value":"","etag":"1"},{"key":"/w==","key_encoding":"base64","value":"x"}],"cursor":"A","more":true}`,
	"A":   `{"changes":[{"key":"b","deleted":true}],"cursor":"B","complete":true}`,
	"B":   `{"changes":[],"cursor":"C","missing":["n3"]}`,
	"now": `{"changes":[],"cursor":"B"}`,
	"S":   `{"changes":[{"key":"s","siblings":[{"dot":"1","expires":"2030-01-01T00:00:00Z"},{"dot":"2","deleted":true}]}],"cursor":"B"}`,

	"busy":   `{"changes":[],"cursor":"B","more":true,"caught_up":true}`,
	"silent": `{"changes":[],"cursor":"B","more":true,"caught_up":true,"missing":["n2"]}`,
	"moving": `{"changes":[],"cursor":"B","more":true,"caught_up":true,"moving":true}`,
}

// runChanges runs dunlin changes --once against feedPages, and returns its exit code and stderr.
func runChanges(t *testing.T, out io.Writer, file string, args ...string) (code int, stderr string) {
	var dropped atomic.Bool
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Dunlin-Node", "n1")
		w.Header().Set("Content-Type", "application/json")
		switch cursor := r.URL.Query().Get("cursor"); {
		case cursor == "old":
			problem(w, http.StatusGone, "too old")
		case cursor == "dropped" || cursor == "back":
			dropped.Store(cursor == "dropped")
			w.WriteHeader(http.StatusGone)
			fmt.Fprint(w, `{"type":"urn:dunlin:problem:start-over","detail":"gone","cause":"dropped"}`)
		case cursor == "off" || dropped.Load():
			w.WriteHeader(http.StatusConflict)
			fmt.Fprint(w, `{"type":"urn:dunlin:problem:no-feed","detail":"no log"}`)
		case feedPages[cursor] == "":
			w.WriteHeader(http.StatusBadRequest)
			fmt.Fprint(w, `{"parameter":"cursor","detail":"the cursor is damaged"}`)
		default:
			fmt.Fprint(w, feedPages[cursor])
		}
	}))
	defer node.Close()
	var errs strings.Builder
	args = append([]string{"changes", "shop", "--once", "--url", node.URL, "--cursor-file", file}, args...)
	return run(t.Context(), args, &streams{out: out, err: &errs}), errs.String()
}

func TestChangesGoesOnFromItsCursorFile(t *testing.T) {
	const (
		listing = `{"key":"a","value":"","encoding":"utf-8","etag":"1"}` + "\n" +
			`{"key":"/w==","key_encoding":"base64","value":"x","encoding":"utf-8"}` + "\n"
		caughtUp = `{"caught_up":true,"complete":true}` + "\n"
		rest     = `{"key":"b","deleted":true}` + "\n" + caughtUp
		unsure   = `{"caught_up":true,"complete":false}` + "\n"
		gone     = `{"reset":true,"reason":"gone"}` + "\n"
	)
	for _, c := range []struct {
		before, flag, out, err, after string
		code                          int
	}{
		{before: "", out: `{"reset":true}` + "\n" + listing + rest, after: "B\n"},
		{before: "\n", flag: "--now", out: `{"caught_up":true,"complete":false}` + "\n", after: "B\n"},
		{before: "A", flag: "--now", out: rest, after: "B\n"},
		{before: "\ufeff \"A\"\r\n\r\n", out: rest, after: "B\n"},
		{before: "\xff\xfeA\x00\r\x00\n\x00", out: rest, after: "B\n"},
		{before: "old\n", out: `{"reset":true,"reason":"too old"}` + "\n" + listing + rest, err: "listed again: too old", after: "B\n"},
		{before: "B\n", out: `{"caught_up":true,"complete":false,"missing":["n3"]}` + "\n", err: "n3 did not answer", after: "C\n"},
		{before: "busy", out: caughtUp, after: "B\n"},
		{before: "silent", out: `{"caught_up":true,"complete":false,"missing":["n2"]}` + "\n", err: "n2 did not answer", after: "B\n"},
		{before: "moving", out: unsure, err: "the members are changing", after: "B\n"},
		{before: "dropped\n", out: gone + unsure, err: "has no feed, or was dropped", after: "dropped\n", code: 1},
		{before: "back\n", out: gone + unsure + gone + listing + rest, err: "listed again: gone", after: "B\n"},
		{before: "cut\n", err: "the cursor is damaged; name another file", after: "cut\n", code: 1},
		{before: "off\n", err: "run: dunlin bucket set shop changes=48h", after: "off\n", code: 1},
		{before: "my notes\n", err: "holds no cursor", after: "my notes\n", code: 1},
	} {
		file := filepath.Join(t.TempDir(), "cursor")
		if err := os.WriteFile(file, []byte(c.before), 0o600); err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		code, stderr := runChanges(t, &out, file, strings.Fields(c.flag)...)
		after, _ := os.ReadFile(file)
		if code != c.code || out.String() != c.out || string(after) != c.after ||
			!strings.Contains(stderr, c.err) || c.err == "" && stderr != "" || strings.Count(stderr, "\n") > 1 {
			t.Errorf("from %q: exit code %d, cursor %q, stderr %q, stdout:\n%s", c.before, code, after, stderr, &out)
		}
	}
}

func TestChangesShowsSiblingsWithoutValues(t *testing.T) {
	const want = `{"key":"s","siblings":[{"dot":"1","expires":"2030-01-01T00:00:00Z"},{"dot":"2","deleted":true}]}` + "\n"
	file := filepath.Join(t.TempDir(), "cursor")
	if err := os.WriteFile(file, []byte("S"), 0o600); err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	if code, stderr := runChanges(t, &out, file, "--no-values"); code != 0 || !strings.HasPrefix(out.String(), want) {
		t.Errorf("exit code %d, stderr %q, stdout:\n%s", code, stderr, &out)
	}
}

// failingOutput takes so many writes.
type failingOutput struct{ left int }

func (w *failingOutput) Write(b []byte) (int, error) {
	if w.left--; w.left < 0 {
		return 0, errors.New("no space left")
	}
	return len(b), nil
}

func TestChangesKeepsNoCursorOfAnUnprintedPage(t *testing.T) {
	for pages, want := range []string{"", "A\n"} {
		file := filepath.Join(t.TempDir(), "cursor")
		code, _ := runChanges(t, &failingOutput{pages}, file)
		if got, _ := os.ReadFile(file); code != 1 || string(got) != want {
			t.Errorf("after %d pages: exit code %d, cursor %q, want %q", pages, code, got, want)
		}
	}
}

func TestChangesFollowsALinkToItsCursorFile(t *testing.T) {
	dir := t.TempDir()
	link := filepath.Join(dir, "link")
	if err := os.Symlink("cursor", link); err != nil {
		t.Fatal(err)
	}
	code, stderr := runChanges(t, io.Discard, link)
	got, _ := os.ReadFile(filepath.Join(dir, "cursor"))
	if files, _ := os.ReadDir(dir); code != 0 || string(got) != "B\n" || len(files) != 2 {
		t.Errorf("exit code %d, stderr %q, cursor %q, files %v", code, stderr, got, files)
	}
}

func TestChangesPrintsNothingIfItCannotKeepItsCursor(t *testing.T) {
	dir := t.TempDir()
	for file, want := range map[string]string{dir: "is not a regular file", filepath.Join(dir, "absent", "cursor"): "cannot be written"} {
		var out strings.Builder
		if code, stderr := runChanges(t, &out, file); code != 1 || out.Len() > 0 || !strings.Contains(stderr, want) {
			t.Errorf("%s: exit code %d, stderr %q, stdout %q", file, code, stderr, &out)
		}
	}
}

func FuzzParseCursorFile(f *testing.F) {
	f.Add([]byte("\xff\xfeA\x00\n\x00"))
	f.Add([]byte("\ufeff\"AQ-_\"\r\n"))
	f.Fuzz(func(t *testing.T, text []byte) {
		if cursor, ok := parseCursorFile(text); ok {
			if again, ok := parseCursorFile([]byte(cursor + "\n")); !ok || again != cursor {
				t.Errorf("%q is read back as %q", cursor, again)
			}
		}
	})
}
