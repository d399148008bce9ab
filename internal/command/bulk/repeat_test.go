package bulk

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/iotest"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/proof/testnode"
)

const seed = "key,value\nann,100\nbob,200\n"

var (
	seeded = map[string]string{"ann": "100", "bob": "200"}
	used   = map[string]string{"ann": "70"}
)

// seeder runs the bare import command of a start script.
type seeder struct {
	t   *testing.T
	c   *client.Client
	b   *client.Bucket
	opt ImportOptions
}

func newSeeder(t *testing.T, c *client.Client, bucket string, properties client.Properties) *seeder {
	setProperties(t, c.Bucket(bucket), properties)
	opt := ImportOptions{Bucket: bucket, State: filepath.Join(t.TempDir(), "state"), Writer: WriterOptions{Existing: NoSiblings}}
	return &seeder{t, c, c.Bucket(bucket), opt}
}

func (s *seeder) run(in io.Reader, failed int64, want map[string]string) {
	s.t.Helper()
	if p, said, err := runImport(s.t, s.c, s.opt, in); err != nil || p.Failed != failed {
		s.t.Errorf("%s: %+v, %v, %s", s.opt.Bucket, p, err, said)
	}
	wantTexts(s.t, s.b, want)
}

// use does what the application does after the import.
func (s *seeder) use() {
	writeAll(s.t, s.c, WriterOptions{Existing: Replace}, textRecord(s.opt.Bucket, "ann", "70"))
	s.remove("bob")
}

func (s *seeder) remove(key string) {
	if _, err := s.b.Delete(s.t.Context(), key, client.Write{}); err != nil {
		s.t.Fatal(err)
	}
}

func TestARepeatedImportLeavesLaterWritesAlone(t *testing.T) {
	c := testnode.Start(t, fsync)
	for kind, properties := range map[string]client.Properties{
		"siblings": {"conflict": "siblings"}, "lww": {"conflict": "lww"}, "counter": {"type": "counter"}, "strong": {"consistency": "strong"},
	} {
		for _, end := range []string{"complete", "stopped", "killed"} {
			t.Run(kind+"-"+end, func(t *testing.T) {
				s := newSeeder(t, c, kind+"-"+end, properties)
				var in io.Reader = strings.NewReader(seed)
				if end != "complete" {
					in = io.MultiReader(in, iotest.ErrReader(errors.New("broken")))
				}
				_, _, _ = runImport(t, c, s.opt, in)
				if st, _, _ := readState(s.opt); end == "killed" { // before the progress was saved
					st.Through, st.Finished.Records, st.Finished.Chain = 0, 0, ""
					_ = st.write(s.opt.State)
				}
				wantTexts(t, s.b, seeded)
				s.use()
				s.run(strings.NewReader(seed), 0, used)
				s.run(iotest.HalfReader(strings.NewReader(seed+"cat,3\n")), 0, map[string]string{"ann": "70", "cat": "3"}) // a pipe
			})
		}
	}
}

func TestWhatMakesAnImportBeginAnew(t *testing.T) {
	c := testnode.Start(t)
	for name, event := range map[string]func(*seeder){
		"restart": func(s *seeder) { s.opt.Restart = true },
		"replace": func(s *seeder) { s.opt.Writer.Existing = Replace },
		"cluster": func(s *seeder) { s.opt.Cluster = "other" },
		"type":    func(s *seeder) { setProperties(s.t, s.b, client.Properties{"type": "counter", "conflict": "siblings"}) },
		"emptied": func(s *seeder) { s.remove("ann") },
		"dropped": func(s *seeder) {
			if _, err := s.b.Drop(s.t.Context(), client.Drop{KeepProperties: true}); err != nil {
				s.t.Fatal(err)
			}
			s.use() // the keys are as before the drop
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSeeder(t, c, name, client.Properties{"conflict": "lww"})
			s.run(strings.NewReader(seed), 0, seeded)
			s.use()
			event(s)
			s.run(strings.NewReader(seed), 0, seeded)
			s.use()
			s.opt.Restart, s.opt.Writer.Existing = false, NoSiblings
			s.run(strings.NewReader(seed), 0, used)
		})
	}
}

func TestOneFileSeedsSeveralBuckets(t *testing.T) {
	c := testnode.Start(t)
	a, b := newSeeder(t, c, "a", client.Properties{}), newSeeder(t, c, "b", client.Properties{})
	b.opt.State = a.opt.State
	for _, want := range []map[string]string{seeded, used, used} {
		for _, s := range []*seeder{a, b} {
			s.run(strings.NewReader(seed), 0, want)
			s.use()
		}
	}
}

func TestARepeatedImportTriesRefusedRecordsAgain(t *testing.T) {
	s := newSeeder(t, testnode.Start(t), "b", client.Properties{})
	const text = seed + "cat,3\ndog,4\n"
	writeAll(t, s.c, WriterOptions{}, textRecord("b", "cat", "9"))
	_, _, _ = runImport(t, s.c, s.opt, io.MultiReader(strings.NewReader(text), iotest.ErrReader(errors.New("broken"))))
	s.use()
	for range 2 {
		s.run(strings.NewReader(text), 1, map[string]string{"ann": "70", "cat": "9", "dog": "4"})
	}
	s.remove("cat")
	s.run(strings.NewReader(text+"dog,5\n"), 0, map[string]string{"ann": "70", "cat": "3", "dog": "4|5"})
}

func TestAnImportThatRelease03FinishedIsNotRepeated(t *testing.T) {
	s := newSeeder(t, testnode.Start(t), "b", client.Properties{"conflict": "lww"})
	const text = `{"format":1,"cluster":"","bucket":"b","fields":"\"key\" \"value\" false","source":"S","size":26,"through":2,"offset":26,` +
		`"chain":"ed39fad19be77662c47efba7c7414080","done":{},"blank":0,"failed":0,"complete":true,"lines":2}`
	if err := os.WriteFile(s.opt.State, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	s.use()
	for range 2 {
		s.run(strings.NewReader(seed), 0, used)
	}
}

func TestASpoolReturnsWhatOutgrewItsMemory(t *testing.T) {
	var s spool
	defer s.close()
	head := strings.Repeat("h", heldBytes)
	for _, part := range []string{head, "a", "b"} {
		fmt.Fprint(&s, part)
	}
	r, err := s.reader()
	if got, _ := io.ReadAll(r); err != nil || string(got) != head+"ab" || s.tail == nil {
		t.Errorf("%d bytes, %v", len(got), err)
	}
}

func TestAMistakenRunKeepsTheProgress(t *testing.T) {
	s := newSeeder(t, testnode.Start(t), "b", client.Properties{"conflict": "lww"})
	s.run(strings.NewReader(seed), 0, seeded)
	s.use()
	s.run(strings.NewReader(""), 0, used)
	s.run(strings.NewReader("key,value\nann\n"), 1, used)
	s.run(strings.NewReader(seed), 0, used)
}

func TestCorrectingARefusedRecordRepeatsNoOther(t *testing.T) {
	s := newSeeder(t, testnode.Start(t), "b", client.Properties{"type": "counter"})
	const text = "key,value\ndog,%s\nann,100\n%s\nbob,200\n"
	s.run(strings.NewReader(fmt.Sprintf(text, "x", "cat")), 2, seeded)
	s.use()
	for range 2 {
		s.run(strings.NewReader(fmt.Sprintf(text, "1", "cat,3")), 0, map[string]string{"ann": "70", "cat": "3", "dog": "1"})
	}
}

func TestAStoppedImportWithAChoiceGoesOn(t *testing.T) {
	s := newSeeder(t, testnode.Start(t), "b", client.Properties{})
	s.opt.Writer.Existing = Replace
	_, _, _ = runImport(t, s.c, s.opt, io.MultiReader(strings.NewReader(seed), iotest.ErrReader(errors.New("broken"))))
	s.use()
	s.run(strings.NewReader(seed), 0, used)
	s.run(strings.NewReader(seed), 0, seeded)
}

func TestADropThatAnOlderNodeHidIsNoNewOne(t *testing.T) {
	c := testnode.Start(t)
	s := newSeeder(t, c, "b", client.Properties{})
	if _, err := s.b.Drop(t.Context(), client.Drop{}); err != nil {
		t.Fatal(err)
	}
	s.c = throughProxy(t, c, func(w http.ResponseWriter, r *http.Request, _ []byte, node http.Handler) {
		if r.URL.Path == "/buckets/b" {
			fmt.Fprint(w, `{"n":1,"r":"quorum"}`)
		} else {
			node.ServeHTTP(w, r)
		}
	})
	s.run(strings.NewReader(seed), 0, seeded)
	s.use()
	s.c = c
	s.run(strings.NewReader(seed), 0, used)
}

func TestParallelImportsShareAStateFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "state")
	var all sync.WaitGroup
	for bucket := range 4 {
		all.Go(func() {
			for through := range int64(5) {
				if err := (state{Format: 1, Bucket: fmt.Sprint(bucket), Through: through}).write(path); err != nil {
					t.Error(err)
				}
			}
		})
	}
	all.Wait()
	for bucket := range 4 {
		if st, _, err := readState(ImportOptions{State: path, Bucket: fmt.Sprint(bucket)}); err != nil || st.Through != 4 {
			t.Errorf("%+v, %v", st, err)
		}
	}
}
