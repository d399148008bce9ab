package client

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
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
		{"{}\r\n\r\n[2]", Write{}, inherited + "|"},
		{"{}\n{}\n", Write{ContentType: "application/json"}, "application/json|"},
		{"{}\n{", Write{}, "application/octet-stream|"},
		{"{}\n{", Write{ContentType: "application/json"}, ""},
		{"1 2", Write{}, "application/octet-stream|"},
		{"", Write{}, "application/octet-stream|"},
		{"", Write{ContentType: "application/json"}, "application/json|"},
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

// The node's clock is 30 years ahead of the client's.
func TestARefusedExpiryBecomesTheTimeThatIsLeft(t *testing.T) {
	const date = "Tue, 01 Jan 2030 00:00:00 GMT"
	for _, x := range []struct {
		expires string
		lost    bool // the answer to the first attempt
		ttl     string
	}{
		{"2030-01-01T01:00:00Z", false, "1h0m0s"},
		{"2029-12-31T23:59:59Z", false, "1ms"},
		{"2030-01-01T01:00:00Z", true, ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			ttl, lose := "", x.lost
			c := scripted(t, Options{}, []string{"a"}, func(r *http.Request) (*http.Response, error) {
				switch ttl = r.URL.Query().Get("ttl"); {
				case r.Method == http.MethodGet:
					return reply(200, "", "Dunlin-Context", "c", "Dunlin-Expires", x.expires), nil
				case lose:
					lose = false
					return nil, io.ErrUnexpectedEOF
				case r.URL.Query().Get("expires") == x.expires:
					return reply(400, `{"parameter":"expires"}`, "Content-Type", "application/json", "Date", date), nil
				}
				return reply(204, ""), nil
			})
			_, err := c.Bucket("b").Update(t.Context(), "k", mergeTo("new"), Write{KeepTTL: true, TTL: time.Minute})
			if ttl != x.ttl || (err != nil) != x.lost || errors.Is(err, ErrOutcomeUnknown) != x.lost {
				t.Errorf("%+v: the last ttl is %q: %v", x, ttl, err)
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

func TestUpdateReadsAgainIfOthersHaveFilledTheKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		methods := ""
		c := scripted(t, Options{}, []string{"a"}, func(r *http.Request) (*http.Response, error) {
			if methods += r.Method + " "; methods == "GET PUT " {
				const full = `{"type":"urn:dunlin:problem:too-many-siblings","status":409,"outcome":"none"}`
				return reply(409, full, "Content-Type", "application/problem+json"), nil
			}
			return reply(200, "old"), nil
		})
		if _, err := c.Bucket("b").Update(t.Context(), "k", mergeTo("new"), Write{}); err != nil || methods != "GET PUT GET PUT " {
			t.Errorf("%s: %v", methods, err)
		}
	})
}
