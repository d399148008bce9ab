package bulk

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/config"
	"github.com/dunlindb/dunlin/internal/proof/testnode"
)

// answerGets answers each line of a batch of gets with result, and reports whether the request was such a batch.
func answerGets(w http.ResponseWriter, body []byte, result string) bool {
	n := bytes.Count(body, []byte(`"op":"get"`))
	if n > 0 {
		w.Header().Set("Dunlin-Node", "n1")
		fmt.Fprint(w, strings.Repeat(result+"\n", n))
	}
	return n > 0
}

// fsync lets a node have strong buckets.
func fsync(c *config.Config) { c.Durability = config.Default().Durability }

const (
	absent      = `{"status":404}`
	unavailable = `{"status":503,"problem":{"type":"urn:dunlin:problem:quorum-unavailable","status":503,"retryable":true}}`
)

// One replica alone holds the value, as after a write with w=1. Only a strict read of all replicas finds it.
func TestWriterFindsAValueOnOneReplica(t *testing.T) {
	c := testnode.Start(t, fsync)
	lagging := throughProxy(t, c, func(w http.ResponseWriter, r *http.Request, body []byte, node http.Handler) {
		if q := r.URL.Query(); q.Get("r") == "all" && q.Get("sloppy") == "false" || !answerGets(w, body, absent) {
			node.ServeHTTP(w, r)
		}
	})
	for bucket, test := range map[string]struct {
		properties client.Properties
		opt        WriterOptions
		want       string
	}{
		"lww":     {client.Properties{"conflict": "lww"}, WriterOptions{Existing: Keep}, "1"},
		"counter": {client.Properties{"type": "counter"}, WriterOptions{Existing: Keep}, "1"},
		"unseen":  {client.Properties{"conflict": "lww"}, WriterOptions{Existing: Keep, Empty: true}, "1"},
		"keep":    {client.Properties{}, WriterOptions{Existing: Keep}, "1"},
		"replace": {client.Properties{}, WriterOptions{Existing: Replace}, "2"},
		// Here the read is not the protection: a client may write after it.
		"strong": {client.Properties{"consistency": "strong"}, WriterOptions{Existing: Keep, W: "quorum"}, "1"},
	} {
		test.properties["ttl"] = "1h"
		setProperties(t, c.Bucket(bucket), test.properties)
		writeAll(t, c, WriterOptions{}, textRecord(bucket, "k", "1"))
		results := writeAll(t, lagging, test.opt, textRecord(bucket, "k", "2"), textRecord(bucket, "new", "3"))
		got := textsOf(t, c.Bucket(bucket))
		if strings.TrimSpace(got["k"]) != test.want || got["new"] == "" || (results["k"].Outcome == Unchanged) != (test.want == "1") {
			t.Errorf("%s: %q, %+v", bucket, got, results)
		}
	}
}

func TestWriterRefusesToGuessWhatAnAbsentReplicaHolds(t *testing.T) {
	c := testnode.Start(t)
	const regions = `{"members":[{"name":"n1","region":"a"},{"name":"n2","region":"b"}]}`
	for name, test := range map[string]struct {
		properties, members string
		existing            Existing
		read                string // after r=all
		refused             bool
	}{
		"w-quorum": {`"w":"quorum","conflict":"lww"`, `{}`, Keep, "r=quorum&sloppy=false", false},
		"w-2":      {`"w":2,"conflict":"lww"`, `{}`, Keep, "r=quorum&sloppy=false", false},
		"w-1":      {`"w":1,"conflict":"lww"`, `{}`, Keep, "r=quorum&sloppy=false", true},
		"typed":    {`"w":"one","type":"set"`, `{}`, Keep, "r=quorum&sloppy=false", true},
		"regions":  {`"w":"local","conflict":"lww"`, regions, Keep, "r=local&sloppy=false", true},
		"siblings": {`"w":1,"conflict":"siblings"`, regions, Keep, "r=local", false},
		"replace":  {`"w":1,"conflict":"lww"`, `{}`, Replace, "r=quorum", false},
	} {
		read, degraded := "", false
		memberDown := throughProxy(t, c, func(w http.ResponseWriter, r *http.Request, body []byte, node http.Handler) {
			switch q := r.URL.Query(); {
			case strings.HasPrefix(r.URL.Path, "/buckets/"):
				fmt.Fprintf(w, `{"n":3,%s}`, test.properties)
			case r.URL.Path == "/cluster/members":
				w.Header().Set("Dunlin-Node", "n1")
				fmt.Fprint(w, test.members)
			case q.Get("r") == "all":
				answerGets(w, body, unavailable)
			case q.Has("r") && !degraded: // the Writer must not believe this answer
				read, degraded = r.URL.RawQuery, answerGets(w, body, `{"status":200,"value":"stale","degraded":true}`)
			default:
				node.ServeHTTP(w, r)
			}
		})
		result := writeAll(t, memberDown, WriterOptions{Existing: test.existing}, textRecord(name, "k", "v"))["k"]
		stored, refused := textsOf(t, c.Bucket(name))["k"] == "v", errors.Is(result.Err, ErrReplicaAway)
		if read != test.read || stored == refused || refused != test.refused {
			t.Errorf("%s: read with %q, stored: %t, %+v", name, read, stored, result)
		}
	}
}

func TestWriterSendsConditionsToOlderNodesOneByOne(t *testing.T) {
	c := testnode.Start(t, fsync)
	setProperties(t, c.Bucket("b"), client.Properties{"consistency": "strong"})
	writeAll(t, c, WriterOptions{}, textRecord("b", "k", "1"))
	old := throughProxy(t, c, func(w http.ResponseWriter, r *http.Request, body []byte, node http.Handler) {
		if n := bytes.Count(body, []byte(`"if_none_match"`)); n > 0 {
			fmt.Fprint(w, strings.Repeat(`{"status":400,"problem":{"status":400,"parameter":"if_none_match"}}`+"\n", n))
		} else {
			node.ServeHTTP(w, r)
		}
	})
	writeAll(t, old, WriterOptions{Existing: Keep, Empty: true, W: "quorum"}, textRecord("b", "k", "2"), textRecord("b", "new", "3"))
	wantTexts(t, c.Bucket("b"), map[string]string{"k": "1", "new": "3"})
}

// The bucket has two replicas and r=1. One replica goes down after the first page of the export.
func TestSmallQuorumsOutlastAReplica(t *testing.T) {
	c := testnode.Start(t)
	importText(t, c, "b", "key,value\na,1\nb,2\n")
	memberDown := throughProxy(t, c, func(w http.ResponseWriter, r *http.Request, body []byte, node http.Handler) {
		switch q := r.URL.Query(); {
		case strings.HasPrefix(r.URL.Path, "/buckets/"):
			fmt.Fprint(w, `{"n":2,"r":"1","w":"1","conflict":"lww"}`)
		case !q.Has("r"):
			node.ServeHTTP(w, r)
		case answerGets(w, body, unavailable):
		case q.Get("after") == "":
			q.Set("limit", "1")
			r.URL.RawQuery = q.Encode()
			node.ServeHTTP(w, r)
		default:
			w.Header().Set("Content-Type", "application/problem+json")
			w.Header().Set("Dunlin-Node", "n1")
			w.WriteHeader(http.StatusServiceUnavailable)
			fmt.Fprint(w, `{"type":"urn:dunlin:problem:quorum-unavailable","status":503}`)
		}
	})
	notes := 0
	note := func(string) { notes++ }
	if got, want := export(t, memberDown, "b", ExportOptions{Note: note}), export(t, c, "b", ExportOptions{}); got != want {
		t.Errorf("exported %s, want %s", got, want)
	}
	writeAll(t, memberDown, WriterOptions{Existing: NoSiblings, Note: note}, textRecord("b", "a", "1"), textRecord("b", "c", "3"))
	kept := writeAll(t, memberDown, WriterOptions{Existing: Keep}, textRecord("b", "d", "4"))["d"]
	if notes != 2 || !errors.Is(kept.Err, ErrReplicaAway) {
		t.Errorf("%d notes; with Keep: %+v", notes, kept)
	}
	wantTexts(t, c.Bucket("b"), map[string]string{"a": "1", "b": "2", "c": "3"})
}
