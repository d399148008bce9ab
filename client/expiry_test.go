package client

import (
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
)

func mergeTo(text string) func([]Sibling) ([]byte, error) {
	return func([]Sibling) ([]byte, error) { return []byte(text), nil }
}

func TestUpdateStoresNoBrokenJSON(t *testing.T) {
	const inherited = "application/ld+JSON; charset=utf-8"
	for _, x := range []struct {
		value string
		opt   Write
		want  string // the type and the encoding; empty: nothing is sent
	}{
		{`"paid"`, Write{}, inherited + "|"},
		{"paid", Write{}, "application/octet-stream|"},
		{"paid", Write{ContentType: "application/json"}, ""},
		{"packed", Write{KeepEncoding: true}, inherited + "|gzip"},
		{"packed", Write{KeepEncoding: true, ContentEncoding: "br"}, inherited + "|br"},
	} {
		got := ""
		c := scripted(t, Options{}, []string{"a"}, func(r *http.Request) (*http.Response, error) {
			if r.Method == http.MethodPut {
				got = r.Header.Get("Content-Type") + "|" + r.Header.Get("Content-Encoding")
			}
			return reply(200, "old", "Content-Type", inherited, "Content-Encoding", "gzip"), nil
		})
		if _, err := c.Bucket("b").Update(t.Context(), "k", mergeTo(x.value), x.opt); got != x.want || (err != nil) != (got == "") {
			t.Errorf("%s: sent as %q, want %q: %v", x.value, got, x.want, err)
		}
	}
}

func TestAnUpdateThatKeepsTheExpiryFailsAndRetriesLikeAPut(t *testing.T) {
	const (
		stored  = `{"status":200,"acks":"1/3"}`
		busy    = `{"status":503,"problem":{"type":"urn:dunlin:problem:overloaded","outcome":"none"}}`
		late    = `{"status":504,"problem":{"outcome":"indeterminate"}}`
		expired = `{"status":400,"problem":{"parameter":"expires","outcome":"none"}}`
	)
	for _, x := range []struct {
		lines []string
		sent  string // the methods, each with its r. GET3 shows the write to the session
		err   error
	}{
		{[]string{busy, late, stored}, "GET POST POST POST GET3", nil},
		{[]string{expired, stored}, "GET POST GET POST GET3", nil},
		{[]string{late, expired}, "GET POST POST", ErrOutcomeUnknown},
	} {
		synctest.Test(t, func(t *testing.T) {
			var sent []string
			session := NewSession("")
			c := scripted(t, Options{Session: session}, []string{"a"}, func(r *http.Request) (*http.Response, error) {
				if sent = append(sent, r.Method+r.URL.Query().Get("r")); r.Method == http.MethodGet {
					return reply(200, "", "Dunlin-Context", "c", "Dunlin-Expires", "2030-01-01T00:00:00Z", "Dunlin-Degraded", "yes"), nil
				}
				line := x.lines[0]
				x.lines = x.lines[1:]
				return reply(200, line), nil
			})
			_, err := c.Bucket("b").Update(t.Context(), "k", mergeTo("new"), Write{KeepTTL: true})
			if strings.Join(sent, " ") != x.sent || !errors.Is(err, x.err) || err == nil && session.String() != hearAll {
				t.Errorf("sent %v, want %s: %v; the session is %s", sent, x.sent, err, session)
			}
		})
	}
}

func TestResultsSurviveJSON(t *testing.T) {
	at := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	entry := Entry{Key: "k", Value: []byte("v"), ContentType: "text/x", Expires: at, Siblings: []Sibling{{Value: []byte{0xff}}}}
	type results struct {
		Page
		ChangePage
		Put   Written
		Lines []Result
	}
	want := results{
		Page{Entries: []Entry{entry}}, ChangePage{Changes: []KeyChange{{Entry: entry, ETag: `"7"`, Fence: 7}}},
		Written{Object: &Object{Siblings: entry.Siblings, Trace: []byte("[]")}}, []Result{{Problem: &Problem{Status: 412}}},
	}
	var got results
	text, err := json.Marshal(want)
	if err := errors.Join(err, json.Unmarshal(text, &got)); err != nil || !cmp.Equal(want, got) {
		t.Errorf("%v\n%s", err, cmp.Diff(want, got))
	}
}
