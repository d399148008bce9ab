package bulk

import (
	"bufio"
	"bytes"
	"encoding/csv"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/proof/testnode"
)

var awkward = []string{
	"null", `"a"`, "a\nb", "a\r\nb", "a\r", "a/b%2F", "..", "\ufffd", "\ufeffmark", "<&>\u2028", "\x00", " ", " a ", "a\t", "key", "{}", "\n{",
	"=1+1", "+1", "-1", "-1+1", "@a", "\t=1", " =1", "a;=1", "'=1", "\xf8\x01", "\xff", "a,b", "sep=;",
}

func export(t *testing.T, c *client.Client, bucket string, opt ExportOptions) string {
	t.Helper()
	var out bytes.Buffer
	opt.Written = func(string) {}
	if err := Export(t.Context(), c, bucket, &out, opt); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

// importText imports a text of which no record may be refused.
func importText(t *testing.T, c *client.Client, bucket, text string) Progress {
	t.Helper()
	im, err := OpenImport(ImportOptions{
		Source: keyValue, Input: strings.NewReader(text), Bucket: bucket, Writer: WriterOptions{Existing: NoSiblings},
		Note: func(text string) { t.Error(text) }, Refused: func(at string, err error) { t.Errorf("%s: %v", at, err) },
	})
	if err == nil {
		err = im.Run(t.Context(), c)
	}
	if err != nil {
		t.Fatal(err)
	}
	return im.Progress()
}

func describeAll(t *testing.T, b *client.Bucket) (out []string) {
	t.Helper()
	for key, siblings := range siblingsOf(t, b) {
		for _, s := range siblings {
			out = append(out, fmt.Sprintf("%q %q %q %q %v", key, s.Value, s.ContentType, s.ContentEncoding, s.Expires))
		}
	}
	slices.Sort(out)
	return out
}

func TestImportReadsBackWhatExportWrites(t *testing.T) {
	c := testnode.Start(t)
	records := []Record{textRecord("from", "empty", ""), textRecord("from", "siblings", "a", "\xff", "=b")}
	for i, text := range awkward {
		v := Value{Bytes: []byte(text), ContentType: []string{`text/csv; header="present"`, "=1+1", "'-x", "image/png"}[i%4]}
		if i%3 == 0 {
			v.ContentEncoding, v.Expires = "gzip", time.Now().Add(time.Hour)
		}
		records = append(records, Record{Bucket: "from", Key: text, Values: []Value{v}})
	}
	writeAll(t, c, WriterOptions{}, records...)
	want := describeAll(t, c.Bucket("from"))
	if len(want) != len(awkward)+4 {
		t.Fatalf("%q", want)
	}
	for to, opt := range map[string]ExportOptions{"ndjson": {}, "csv": {CSV: true}, "excel": {CSV: true, ByteOrderMark: true}} {
		opt.Siblings = AllSiblings
		text := export(t, c, "from", opt)
		importText(t, c, to, text)
		if again := importText(t, c, to, text); again.Acked != 0 || again.Unchanged != again.Records {
			t.Errorf("%s, again: %+v", to, again)
		}
		if diff := cmp.Diff(want, describeAll(t, c.Bucket(to))); diff != "" {
			t.Errorf("%s: %s", to, diff)
		}
	}
}

func TestCountersSetsAndDocumentsAreCopied(t *testing.T) {
	c := testnode.Start(t)
	for kind, value := range map[string]string{"counter": "-5", "set": `["=a","b"]`, "document": `{"a":{"b":[1,null]}}`} {
		for _, name := range []string{kind, kind + "-true", kind + "-false"} {
			setProperties(t, c.Bucket(name), client.Properties{"type": kind})
		}
		importText(t, c, kind, `{"key":"k","value":`+value+"}")
		for _, asCSV := range []bool{true, false} {
			to, text := fmt.Sprint(kind, "-", asCSV), export(t, c, kind, ExportOptions{CSV: asCSV})
			importText(t, c, to, text)
			if again := importText(t, c, to, text); again.Acked != 1 {
				t.Errorf("%s, again: %+v", to, again)
			}
			wantTexts(t, c.Bucket(to), map[string]string{"k": value})
		}
	}
}

func TestExportHearsAtLeastAMajority(t *testing.T) {
	c := testnode.Start(t)
	for _, test := range []struct{ ofBucket, given, want string }{{"1", "", "quorum"}, {`"all"`, "", ""}, {"1", "one", "one"}} {
		got := "no listing"
		three := throughProxy(t, c, func(w http.ResponseWriter, r *http.Request, _ []byte, node http.Handler) {
			switch r.URL.Path {
			case "/buckets/b":
				fmt.Fprintf(w, `{"n":3,"r":%s}`, test.ofBucket)
				return
			case "/kv/b":
				got = r.URL.Query().Get("r")
			}
			node.ServeHTTP(w, r)
		})
		if export(t, three, "b", ExportOptions{R: test.given}); got != test.want {
			t.Errorf("%+v: r=%s", test, got)
		}
	}
}

func TestImportLeavesOutWhatHasExpired(t *testing.T) {
	c := testnode.Start(t)
	p := importText(t, c, "b", "key,value,expires\nold,v,2020-01-01T00:00:00Z\nnew,v,\n")
	if wantTexts(t, c.Bucket("b"), map[string]string{"new": "v"}); p.Expired != 1 {
		t.Errorf("%+v", p)
	}
}

func TestTheLargestValuesFitIntoALine(t *testing.T) {
	quotes := Value{Bytes: bytes.Repeat([]byte(`"`), maxValue), ContentType: "a/b"}
	var text bytes.Buffer
	out := bufio.NewWriter(&text)
	if err := writeJSON(out, []byte("k"), []Value{quotes, quotes}); err != nil || out.Flush() != nil {
		t.Fatal(err)
	}
	wantRead(t, keyValue, text.String(), `k="""…`, `k="""…`)
}

// Any key and value come back from both formats, and no cell of the table begins like a formula.
func FuzzExport(f *testing.F) {
	for _, text := range awkward {
		f.Add(text, text)
	}
	formula := regexp.MustCompile(`^\s*([=+@]|-.*[^0-9.])`)
	f.Fuzz(func(t *testing.T, key, value string) {
		if key == "" || len(key) > 1024 {
			return
		}
		var lines, table bytes.Buffer
		table.WriteString(csvHeader)
		for text, write := range map[*bytes.Buffer]func(*bufio.Writer, []byte, []Value) error{&lines: writeJSON, &table: writeRows} {
			out := bufio.NewWriter(text)
			if err := write(out, []byte(key), []Value{{Bytes: []byte(value), ContentType: "=x"}}); err != nil || out.Flush() != nil {
				t.Fatal(err)
			}
			if got := readAll(keyValue, text.String()); !slices.Equal(got, []string{key + "=" + value}) {
				t.Errorf("%q is read as %q", text, got)
			}
		}
		rows, err := csv.NewReader(&table).ReadAll()
		if err != nil || len(rows) != 2 || slices.ContainsFunc(rows[1], formula.MatchString) {
			t.Errorf("%q, %v", rows, err)
		}
	})
}
