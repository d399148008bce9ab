package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// feedStep is a request that Changes must send, and its answer. Status 0 never answers.
type feedStep struct {
	cursor, wait string
	status       int
	body         string
}

// feedScript is a node that expects these requests. The host silent.test never answers.
type feedScript struct {
	t     *testing.T
	steps []feedStep
}

func (s *feedScript) RoundTrip(r *http.Request) (*http.Response, error) {
	step := feedStep{status: http.StatusOK}
	switch q := r.URL.Query(); {
	case r.Context().Err() != nil || r.URL.Host == "silent.test":
		step.status = 0
	case r.URL.Path == "/changes/b":
		step, s.steps = s.steps[0], s.steps[1:]
		if q.Get("cursor") != step.cursor || q.Get("wait") != step.wait {
			s.t.Errorf("the query is %s, want %+v", r.URL.RawQuery, step)
		}
	}
	if step.status == 0 {
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	w := httptest.NewRecorder()
	w.Header().Set(headerNode, "n1")
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(step.status)
	_, _ = w.WriteString(step.body)
	return w.Result(), nil
}

// followed returns a line for each page and each error of Changes.
func followed(ctx context.Context, t *testing.T, urls []string, opt Follow, steps ...feedStep) (lines []string) {
	c, err := New(urls, Options{Tries: len(urls), FirstFirst: true, HTTPClient: &http.Client{Transport: &feedScript{t, steps}}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for page, err := range c.Bucket("b").Changes(ctx, opt) {
		if p, ok := errors.AsType[*Problem](err); ok {
			lines = append(lines, fmt.Sprint(p.Status))
			continue
		} else if err != nil {
			lines = append(lines, err.Error())
			continue
		}
		words := []string{page.Cursor}
		if page.Reset {
			words = append(words, "reset("+page.Reason+")")
		}
		for _, c := range page.Changes {
			switch {
			case c.Problem != nil:
				words = append(words, c.Key+"?")
			case c.Deleted:
				words = append(words, "-"+c.Key)
			default:
				words = append(words, c.Key+"="+string(c.Value))
			}
		}
		lines = append(lines, strings.Join(words, " "))
	}
	return lines
}

var oneNode = []string{"http://node.test"}

func pageOf(cursor string, events ...string) string {
	return fmt.Sprintf(`{"changes":[%s],"cursor":%q}`, strings.Join(events, ","), cursor)
}

func TestChangesDropsRepeatsAndStartsOver(t *testing.T) {
	const (
		a1, a2    = `{"key":"a","value":"1","etag":"1"}`, `{"key":"a","value":"2","etag":"2"}`
		gone, bad = `{"key":"a","deleted":true}`, `{"key":"a","problem":{"status":500}}`
	)
	synctest.Test(t, func(t *testing.T) {
		got := followed(t.Context(), t, oneNode, Follow{},
			feedStep{"", "", 200, `{"changes":[` + a1 + `],"cursor":"A","more":true}`},
			feedStep{"A", "", 200, pageOf("B", a1, `{"key":"Yg==","key_encoding":"base64","value":"1","etag":"1"}`)},
			feedStep{"B", "30s", 200, pageOf("C", a2)},
			feedStep{"C", "30s", 200, pageOf("D", a1)},
			feedStep{"D", "30s", 200, pageOf("E", gone)},
			feedStep{"E", "30s", 200, pageOf("F", gone)},
			feedStep{"F", "30s", 200, pageOf("G", a1)},
			feedStep{"G", "30s", 200, pageOf("H", bad)},
			feedStep{"H", "30s", 200, pageOf("I", a1)},
			feedStep{"I", "30s", 410, `{"detail":"too old"}`},
			feedStep{"", "", 503, `{}`},
			feedStep{"", "", 200, pageOf("J", a1)},
			feedStep{"J", "30s", 410, `{"detail":"no feed"}`},
			feedStep{"", "", 409, `{}`},
		)
		want := []string{"A reset() a=1", "B b=1", "C a=2", "D a=1", "E -a", "F", "G a=1", "H a?", "I a=1", "503", "J reset(too old) a=1", "409"}
		if !slices.Equal(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
	})
}

func TestChangesKeepsItsCursorThroughFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		got := followed(t.Context(), t, oneNode, Follow{Cursor: CursorNow},
			feedStep{"now", "", 200, pageOf("A")},
			feedStep{"A", "30s", 0, ""},
			feedStep{"A", "", 503, `{}`},
			feedStep{"A", "", 200, pageOf("B")},
			feedStep{"B", "30s", 503, `{"type":"urn:dunlin:problem:overloaded"}`},
			feedStep{"B", "", 200, pageOf("C")},
			feedStep{"C", "30s", 200, `{}`},
		)
		want := []string{"A", "503", "B", "503", "C", "client: http://node.test: the answer has no cursor, so it is no page of changes"}
		if !slices.Equal(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
	})
}

func TestChangesLeavesASilentNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		got := followed(t.Context(), t, []string{"http://silent.test", "http://node.test"}, Follow{Cursor: "A"},
			feedStep{"A", "", 200, pageOf("B")}, feedStep{"B", "30s", 403, `{}`})
		if want := []string{"B", "403"}; !slices.Equal(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
	})
}

func TestChangesPacesEarlyAnswersAndEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 1500*time.Millisecond)
		defer cancel()
		early := feedStep{"A", "10s", 200, pageOf("A")}
		got := followed(ctx, t, oneNode, Follow{Cursor: "A", Wait: 10 * time.Second}, feedStep{"A", "", 200, pageOf("A")}, early, early)
		if want := []string{"A", "A", "A", context.DeadlineExceeded.Error()}; !slices.Equal(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
	})
}

func TestChangesRemembersOnlyTheLatestKeys(t *testing.T) {
	var s lastStates
	repeats := func(i int, etag string) bool {
		return s.repeats(KeyChange{Entry: Entry{Key: fmt.Sprint(i)}, ETag: etag})
	}
	const keys = 3*rememberedKeys + 10
	for i := range keys {
		repeats(i, "1")
	}
	if n := len(s.recent) + len(s.older); n > 2*rememberedKeys {
		t.Errorf("%d keys are remembered", n)
	}
	old := keys - rememberedKeys
	got := []bool{repeats(0, "1"), repeats(old, "1"), repeats(old+1, "2"), repeats(old+1, "1"), repeats(-1, ""), repeats(-1, "")}
	if want := []bool{false, true, false, false, false, false}; !slices.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}

// exchanges follows a node that gives these answers, each a status and a body. It returns a line for each request, page and error.
func exchanges(t *testing.T, cursor string, answers ...string) (lines []string) {
	c := scripted(t, Options{Tries: 1}, []string{"a"}, func(r *http.Request) (*http.Response, error) {
		lines = append(lines, "?"+r.URL.Query().Get("cursor")+","+r.URL.Query().Get("until"))
		status, _ := strconv.Atoi(answers[0][:3])
		body := answers[0][4:]
		answers = answers[1:]
		return reply(status, body, "Content-Type", "application/json"), nil
	})
	for page, err := range c.Bucket("b").Changes(t.Context(), Follow{Cursor: cursor}) {
		if p, ok := errors.AsType[*Problem](err); ok {
			lines = append(lines, fmt.Sprint(p.Status))
			continue
		} else if err != nil {
			t.Fatal(err)
		}
		var words []string
		for word, is := range map[string]bool{
			"reset(" + page.Reason + ")": page.Reset, "more": page.More, "caught-up": page.CaughtUp, "complete": page.Complete,
			"moving": page.Moving, "dropped": page.Dropped,
		} {
			if is {
				words = append(words, word)
			}
		}
		slices.Sort(words)
		lines = append(lines, page.Cursor+":"+strings.Join(words, ","))
	}
	return lines
}

func TestChangesEndsItsCatchUpAndEmptiesADroppedBucket(t *testing.T) {
	more := func(cursor, until string) string {
		return fmt.Sprintf(`200 {"cursor":%q,"more":true,"until":%q}`, cursor, until)
	}
	const (
		noFeed, noUntil = `409 {}`, `400 {"parameter":"until"}`
		ended, dropped  = `410 {"detail":"old"}`, `410 {"detail":"gone","cause":"dropped"}`
	)
	for name, c := range map[string]struct {
		answers []string
		want    string
	}{
		"only the first catch-up sends the latest token": {
			[]string{more("B", "1"), more("C", "2"), `200 {"cursor":"D","more":true,"caught_up":true,"moving":true}`, more("E", "3"), noFeed},
			"?A, B:more ?B,1 C:more ?C,2 D:caught-up,more,moving ?D, E:more ?E, 409",
		},
		"the token outlasts a failure and a page of an older node": {
			[]string{more("B", "1"), `503 {}`, `200 {"cursor":"C","more":true}`, `200 {"cursor":"D"}`, noFeed},
			"?A, B:more ?B,1 503 ?B,1 C:more ?C,1 D:caught-up ?D, 409",
		},
		"an older node refuses the token": {
			[]string{more("B", "1"), noUntil, more("C", "2"), noUntil, noUntil},
			"?A, B:more ?B,1 ?B, C:more ?C,2 ?C, 400",
		},
		"a start-over drops the token": {
			[]string{more("B", "1"), ended, noFeed},
			"?A, B:more ?B,1 ?, 409",
		},
		"a reset begins another catch-up": {
			[]string{`200 {"cursor":"B"}`, ended, more("C", "1"), noFeed},
			"?A, B:caught-up ?B, ?, C:more,reset(old) ?C,1 409",
		},
		"a drop empties the copy": {
			[]string{dropped, noFeed},
			"?A, A:caught-up,dropped,reset(gone) ?, 409",
		},
		"the feed is back after a drop": {
			[]string{more("B", "1"), dropped, more("C", "2"), noFeed},
			"?A, B:more ?B,1 B:caught-up,dropped,reset(gone) ?, C:more,reset(gone) ?C,2 409",
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			if got := strings.Join(exchanges(t, "A", c.answers...), " "); got != c.want {
				t.Errorf("%s:\n got %s\nwant %s", name, got, c.want)
			}
		})
	}
}
