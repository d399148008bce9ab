package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// watchStep is a request that Watch must send, and its answer. Status 0 never answers.
type watchStep struct {
	wait, etag string
	status     int
	body       string // of a 200, also its ETag
}

// watchScript is a node that expects these requests.
type watchScript struct {
	t     *testing.T
	steps []watchStep
}

func (s *watchScript) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	step := s.steps[0]
	s.steps = s.steps[1:]
	if wait, etag := r.URL.Query().Get("wait"), r.Header.Get("If-None-Match"); wait != step.wait || etag != step.etag {
		s.t.Errorf("wait=%q and If-None-Match %q, want %+v", wait, etag, step)
	}
	if step.status == 0 {
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	w := httptest.NewRecorder()
	w.Header().Set(headerNode, "n1")
	w.Header().Set("Content-Type", "application/problem+json")
	if step.status == http.StatusOK {
		w.Header().Set("ETag", step.body)
	}
	w.WriteHeader(step.status)
	_, _ = w.WriteString(step.body)
	return w.Result(), nil
}

func watchedBucket(t *testing.T, steps ...watchStep) *Bucket {
	c, err := New([]string{"http://node.test"}, Options{Tries: 1, HTTPClient: &http.Client{Transport: &watchScript{t, steps}}})
	if err != nil {
		t.Fatal(err)
	}
	return c.Bucket("b")
}

func TestWatchYieldsEachStateOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := watchedBucket(t,
			watchStep{"", "", 404, "{}"},
			watchStep{"30s", "", 404, "{}"},
			watchStep{"30s", "", 200, "a"},
			watchStep{"30s", "a", 304, ""},
			watchStep{"30s", "a", 503, "{}"},
			watchStep{"30s", "a", 400, `{"parameter":"wait"}`}, // a node of release 0.2
			watchStep{"", "a", 200, "b"},
			watchStep{"30s", "b", 0, ""},
			watchStep{"", "b", 404, "{}"},
			watchStep{"30s", "", 403, "{}"},
		)
		var got []string
		for o, err := range b.Watch(t.Context(), "k", Read{}) {
			switch p, refused := errors.AsType[*Problem](err); {
			case refused:
				got = append(got, fmt.Sprint(p.Status))
			case err != nil:
				t.Fatal(err)
			case o == nil:
				got = append(got, "absent")
			default:
				got = append(got, string(o.Siblings[0].Value))
			}
		}
		if want := []string{"absent", "a", "503", "b", "absent", "403"}; !slices.Equal(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
	})
}

func TestWatchPacesEarlyAnswersAndEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := watchedBucket(t, slices.Repeat([]watchStep{{"10s", "a", 304, ""}}, 3)...)
		ctx, cancel := context.WithTimeout(t.Context(), 2500*time.Millisecond)
		defer cancel()
		var errs []error
		for _, err := range b.Watch(ctx, "k", Read{IfNoneMatch: "a", Wait: 10 * time.Second}) {
			errs = append(errs, err)
		}
		if len(errs) != 1 || !errors.Is(errs[0], context.DeadlineExceeded) {
			t.Error(errs)
		}
	})
}
