package main

import (
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/alecthomas/kong"
	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/config"
)

func TestBinaryValuesAreDescribed(t *testing.T) {
	for text, binary := range map[string]bool{"plain\ttext\n": false, "ä": false, "\xff": true, "a\x1b[31m": true, "\x00": true} {
		got := readable(client.Sibling{Value: []byte(text), ContentType: "image/png"})
		if strings.HasPrefix(got, "(binary") != binary {
			t.Errorf("%q is shown as %q", text, got)
		}
	}
}

func TestListedKeysAreOneLineEach(t *testing.T) {
	for key, want := range map[string]string{"a/b c": "a/b c", "a\nb": `"a\nb"`, `"a"`: `"\"a\""`, "\xff": `"\xff"`} {
		if got := listed(key); got != want {
			t.Errorf("%q is listed as %s", key, got)
		}
	}
}

func TestQuoteArg(t *testing.T) {
	for s, want := range map[string]string{"a/b": "a/b", "": "''", "a b": "'a b'", "it's": `'it'\''s'`, "$x": "'$x'"} {
		if got := quoteArg(s); got != want {
			t.Errorf("%q is quoted as %s", s, got)
		}
	}
}

func TestStrangeVariables(t *testing.T) {
	got := strangeVariables([]string{"DUNLIN_W=1", "DUNLIN_URL=x", "DUNLIN_CONFIG=x", "DUNLIN_WW=1", "PATH=/"})
	if !slices.Equal(got, []string{"DUNLIN_WW"}) {
		t.Error(got)
	}
}

// The defaults that the command line shows and those of the package are one.
func TestFlagDefaultsAreTheDefaults(t *testing.T) {
	for _, name := range config.Variables() {
		t.Setenv(name, "")
	}
	forgetEmptyVariables()
	var got struct {
		config.Config `embed:""`
	}
	parser, err := kong.New(&got, kong.Vars{"hostname": config.Hostname()})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := parser.Parse(nil); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(config.Default(), got.Config, cmpopts.EquateEmpty()); diff != "" {
		t.Error(diff)
	}
}

func TestWritesSayThatTooFewReplicasAnswered(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Dunlin-Degraded", "true")
		fmt.Fprint(w, "1")
	}))
	defer node.Close()
	s := kvShell{t, node.URL}
	for _, args := range []string{"add b k", "change-set b k --remove=x", "patch b k {}", "put b k 1", "rm b k"} {
		if out := s.want(0, "too few replicas", strings.Fields("kv "+args)...); strings.Contains(out, "too few") {
			t.Errorf("%s warns on stdout: %s", args, out)
		}
	}
}

func TestGetSaysThatTooFewReplicasAnswered(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Dunlin-Degraded", "true")
		fmt.Fprint(w, "old")
	}))
	defer node.Close()
	var out, log bytes.Buffer
	get := &kvGet{target: target{nodes: nodes{URL: []string{node.URL}}, Bucket: "b", Key: "k", Timeout: 10 * time.Second}}
	if err := get.Run(t.Context(), &streams{out: &out, err: &log}); err != nil {
		t.Fatal(err)
	}
	if out.String() != "old" || !strings.Contains(log.String(), "too few replicas") {
		t.Errorf("%q, and beside it %q", &out, &log)
	}
}

func TestPutWritesDespiteItsReadUnlessAFlagNeedsIt(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			w.Header().Set("Content-Type", "application/problem+json")
			w.WriteHeader(http.StatusServiceUnavailable)
			fmt.Fprint(w, `{"type":"urn:dunlin:problem:quorum-unavailable","status":503}`)
		} else if r.URL.Query().Get("replace") == "true" {
			w.Header().Set("Dunlin-Degraded", "true")
		}
	}))
	defer node.Close()
	s := kvShell{t, node.URL}
	s.want(0, "too few replicas", "kv", "put", "b", "k", "v")
	for _, flag := range []string{"--strict", "--r=2", "--if-absent"} {
		s.want(1, "nothing was written", "kv", "put", "b", "k", "v", flag)
	}
}
