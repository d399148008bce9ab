package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/dunlindb/dunlin/internal/config"
	"github.com/dunlindb/dunlin/internal/proof/testnode"
	"github.com/dunlindb/dunlin/internal/proof/tier"
)

func TestETagsAsPeoplePasteThem(t *testing.T) {
	for text, want := range map[string]string{
		`12`: `"12"`, `"12"`: `"12"`, " \"12\"\r\n": `"12"`, `W/"12"`: `"12"`, `W/12`: `"12"`, `"\"12\""`: `"12"`, `"W/\"12\""`: `"12"`, `*`: `*`,
		``: "", ` `: "", `""`: "", `W/""`: "", `"1", "2"`: "", `ETag: "1"`: "", "1\n2": "",
	} {
		if got, err := parseETag(text); got != want || (err == nil) != (want != "") {
			t.Errorf("%q: %q, %v; want %q", text, got, err, want)
		}
	}
}

func FuzzParseETag(f *testing.F) {
	f.Add(`W/"12"`)
	f.Fuzz(func(t *testing.T, text string) {
		got, err := parseETag(text)
		if err == nil && got != "*" && (len(got) < 3 || strings.Count(got, `"`) != 2 || strings.ContainsAny(got, " \r\n")) {
			t.Errorf("%q gives the header %q", text, got)
		}
	})
}

// kvShell runs commands against one node.
type kvShell struct {
	*testing.T
	url string
}

// want runs dunlin, checks its exit code and a part of its output, and returns stdout.
func (s kvShell) want(code int, part string, args ...string) string {
	s.Helper()
	var out, log strings.Builder
	got := run(s.Context(), append(args, "--url", s.url), &streams{in: strings.NewReader(""), out: &out, err: &log})
	if got != code || !strings.Contains(out.String()+log.String(), part) {
		s.Fatalf("%q: exit code %d, %s%s; want %d and %q", args, got, &out, &log, code, part)
	}
	return out.String()
}

// etag runs dunlin with -o json, and returns the ETag that it prints.
func (s kvShell) etag(args ...string) string {
	s.Helper()
	var v struct{ ETag string }
	if err := json.Unmarshal([]byte(s.want(0, `"etag":`, append(args, "-o", "json")...)), &v); err != nil {
		s.Fatal(err)
	}
	return v.ETag
}

func TestConditions(t *testing.T) {
	tier.Heavy(t)
	node := testnode.Start(t, func(c *config.Config) { c.Durability = config.DurabilityFsync }).Endpoints()[0]
	kvShell{t, node}.want(0, "", "bucket", "set", "bank", "consistency=strong")

	for _, bucket := range []string{"bank", "plain"} {
		t.Run(bucket, func(t *testing.T) {
			s := kvShell{t, node}
			s.want(4, "has no value", "kv", "put", bucket, "k", "x", "--if-match", "*")
			first := s.etag("kv", "put", bucket, "k", "one", "--if-absent")
			if read, watched := s.etag("kv", "get", bucket, "k"), s.etag("kv", "watch", bucket, "k", "--count=1"); read != first || watched != first {
				t.Errorf("put shows %s, get %s, watch %s", first, read, watched)
			}
			s.want(4, "has a value", "kv", "put", bucket, "k", "x", "--if-absent")
			s.want(0, "stored", "kv", "put", bucket, "k", "two", "--if-match", strings.Trim(first, `"`))
			s.want(4, "does not have the ETag", "kv", "put", bucket, "k", "x", "--if-match", first)
			s.want(4, "does not have the ETag", "kv", "rm", bucket, "k", "--if-match", first)
			s.want(1, "is empty", "kv", "put", bucket, "k", "x", "--if-match", "")
			s.want(1, "is empty", "kv", "rm", bucket, "k", "--if-match=")
			s.want(1, "is empty", "kv", "rm", bucket, "k", "--context", "")
			s.want(1, "takes no --if-absent", "kv", "rm", bucket, "k", "--if-absent")
			s.want(1, "give one", "kv", "put", bucket, "k", "x", "--if-absent", "--if-match", first)
			s.want(0, "two", "kv", "get", bucket, "k")
			s.want(0, "stored", "kv", "put", bucket, "k", "three", "--if-match", "*")
			s.want(0, "three", "kv", "get", bucket, "k")
			s.want(0, "deleted", "kv", "rm", bucket, "k", "--if-match", s.etag("kv", "get", bucket, "k"))
			s.want(0, "stored", "kv", "put", bucket, "k", "four", "--if-absent")
			s.want(0, "four", "kv", "get", bucket, "k")
		})
	}
	t.Run("a bucket that is not strong", func(t *testing.T) {
		kvShell{t, node}.want(1, "is not strong", "kv", "put", "bnak", "k", "x", "--if-absent", "--strong")
	})
	t.Run("an empty context replaces nothing", func(t *testing.T) {
		s := kvShell{t, node}
		s.want(0, "stored", "kv", "put", "plain", "c", "unseen")
		s.want(0, "2 concurrent values", "kv", "put", "plain", "c", "mine", "--context", "")
	})
	t.Run("no connection is no unknown outcome", func(t *testing.T) {
		t.Parallel()
		gone := httptest.NewServer(nil)
		gone.Close()
		kvShell{t, gone.URL}.want(1, "refused", "kv", "rm", "bank", "k", "--if-match", "1")
	})
	t.Run("the recipe", func(t *testing.T) { testCompareAndSetRecipe(t, node) })
}

// testCompareAndSetRecipe runs the script of docs/clients.md through a proxy that spoils one of its steps.
func testCompareAndSetRecipe(t *testing.T, node string) {
	if _, err := exec.LookPath("jq"); err != nil {
		t.Skip("needs jq")
	}
	manual, err := os.ReadFile("../../docs/clients.md")
	if err != nil {
		t.Fatal(err)
	}
	_, script, _ := strings.Cut(string(manual), "### Compare-and-set")
	_, script, _ = strings.Cut(script, "```bash\n")
	script, _, _ = strings.Cut(script, "```")
	address, _ := url.Parse(node)
	forward := httputil.NewSingleHostReverseProxy(address)
	loseAnswer := func(r *http.Request) {
		forward.ServeHTTP(httptest.NewRecorder(), r)
		panic(http.ErrAbortHandler)
	}
	const before, after = `{"ann":100,"bob":20}`, `{"ann":70,"bob":50}`
	for i, c := range []struct {
		name, start string
		method      string // of the requests that fail
		times       int32
		fault       string
		code        int
		end         string
	}{
		{"nothing fails", before, "", 0, "", 0, after},
		{"the read fails", before, "GET", 99, "refuse", 1, before},
		{"the value is no JSON", "text", "", 0, "", 1, "text"},
		{"too little money", `{"ann":1,"bob":0}`, "", 0, "", 1, `{"ann":1,"bob":0}`},
		{"another writer comes between", before, "PUT", 1, "write", 0, `{"ann":10,"bob":110}`},
		{"the write is refused", before, "PUT", 99, "refuse", 1, before},
		{"one answer is lost", before, "PUT", 1, "lose", 0, after},
		{"all answers are lost", before, "PUT", 99, "lose", 5, after},
		{"a proxy gives up", before, "PUT", 99, "timeout", 5, after},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s, key := kvShell{t, node}, fmt.Sprint("ledger", i)
			s.want(0, "stored", "kv", "put", "bank", key, c.start)
			var failed atomic.Int32
			proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				fault := ""
				if r.Method == c.method && strings.HasPrefix(r.URL.Path, "/kv/") && failed.Add(1) <= c.times {
					fault = c.fault
				}
				switch fault {
				case "refuse":
					w.WriteHeader(http.StatusForbidden)
				case "lose":
					loseAnswer(r)
				case "timeout":
					forward.ServeHTTP(httptest.NewRecorder(), r)
					w.WriteHeader(http.StatusGatewayTimeout)
				case "write":
					run(r.Context(), []string{"kv", "put", "bank", key, `{"ann":40,"bob":80}`, "--url", node}, &streams{out: io.Discard, err: io.Discard})
					fallthrough
				default:
					forward.ServeHTTP(w, r)
				}
			}))
			defer proxy.Close()
			sh := exec.Command("sh", "-c", strings.NewReplacer("./dunlin", "dunlin", "ledger", key).Replace(script))
			sh.Env = append(os.Environ(), "DUNLIN_URL="+proxy.URL)
			out, _ := sh.CombinedOutput()
			if code := sh.ProcessState.ExitCode(); code != c.code {
				t.Errorf("exit code %d, want %d: %s", code, c.code, out)
			}
			s.want(0, c.end, "kv", "get", "bank", key)
		})
	}
}
