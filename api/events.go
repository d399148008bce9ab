package api

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/internal/access"
	"github.com/dunlindb/dunlin/internal/feed"
)

const eventStream = "text/event-stream"

const (
	// heartbeat is how long a stream waits for news before it sends an empty page. Clients are promised a page every 15 s.
	heartbeat = 12 * time.Second
	// maxStreamTimeout lets the work on a page end before the heartbeat.
	maxStreamTimeout = 10 * time.Second
	// streamPause follows each page that has reached the end of the logs. It gathers the changes of a busy bucket.
	streamPause = 50 * time.Millisecond
)

// stream sends pages as server-sent events until the client goes, the node stops or a page fails.
func (a *api) stream(w *recorder, r *http.Request, f follower) *web.Problem {
	f.Cursor, f.Timeout = cmp.Or(r.Header.Get("Last-Event-ID"), f.Cursor), min(f.Timeout, maxStreamTimeout)
	page, err := a.firstPage(r, f)
	a.leave(w)
	defer func(began time.Time) { w.held = time.Since(began) }(time.Now())
	var repeats feed.Repeats
	for {
		reset := errors.Is(err, feed.ErrStartOver)
		if reset {
			f.Cursor, repeats = "", feed.Repeats{}
			page, err = a.restart(r, f)
		}
		if err != nil {
			return a.feedFailure(err)
		}
		page.Events = repeats.Drop(page.Events)
		if sent, p := a.sendPage(w, r, f, page, reset); !sent || r.Method == http.MethodHead {
			return p
		}
		if !page.More {
			time.Sleep(streamPause)
		}
		f.Cursor = page.Cursor
		ctx, cancel := context.WithTimeout(r.Context(), heartbeat)
		page, err = a.deps.Feed.Wait(ctx, f.Request)
		cancel()
		if r.Context().Err() != nil || a.deps.Feed.Stopping() || certificateExpired(r) {
			return nil
		}
	}
}

// restart makes the first page of a new cursor. All streams of a bucket may need one at once, so each waits for a turn.
func (a *api) restart(r *http.Request, f follower) (feed.Page, error) {
	a.answering <- struct{}{}
	defer func() { <-a.answering }()
	ctx, cancel := context.WithTimeout(r.Context(), f.Timeout)
	defer cancel()
	return a.deps.Feed.Page(ctx, f.Request)
}

// sendPage sends a page if the client still has the right to it.
func (a *api) sendPage(w *recorder, r *http.Request, f follower, page feed.Page, reset bool) (sent bool, p *web.Problem) {
	defer a.takeAnswerTurn()()
	if p := a.judge(r, access.Read, f.Bucket); p != nil {
		return false, p
	}
	doc := a.changesJSON(page, f.values)
	doc.Reset = reset
	return sendEvent(w, "id: "+page.Cursor, doc) == nil, nil
}

// certificateExpired reports whether the client's certificate has expired since the request began.
func certificateExpired(r *http.Request) bool {
	return r.TLS != nil && len(r.TLS.VerifiedChains) > 0 && time.Now().After(r.TLS.VerifiedChains[0][0].NotAfter)
}

// sendEvent sends one field and the data. The first event begins the answer.
func sendEvent(w *recorder, field string, data any) error {
	if w.code == 0 {
		w.Header().Set("Content-Type", eventStream)
		w.Header().Set("X-Accel-Buffering", "no") // or nginx holds the events back
		w.WriteHeader(http.StatusOK)
		field = "retry: 1000\n" + field
	}
	if _, err := w.Write(slices.Concat([]byte(field+"\ndata: "), web.JSONLine(data), []byte("\n"))); err != nil {
		return err
	}
	return http.NewResponseController(w).Flush()
}

// sendAsEvent sends a problem as the last event of a stream, and reports whether it did. It does so if the stream has begun, or if the
// client should try again: EventSource gives up after any status but 200.
func sendAsEvent(w *recorder, r *http.Request, p *web.Problem) bool {
	if !accepts(r, eventStream) || w.code == 0 && !p.Retryable {
		return false
	}
	_ = sendEvent(w, "event: problem", p) // the stream ends either way
	return true
}
