package api

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/internal/catalog/access"
	"github.com/dunlindb/dunlin/internal/kv/feed"
	"github.com/dunlindb/dunlin/internal/limits/budget"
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
	page, err := a.ownPage(w, r, f, 0)
	a.leave(w)
	defer func(began time.Time) { w.held = time.Since(began) }(time.Now())
	var repeats feed.Repeats
	defer a.forgetRepeats(&repeats)
	for caughtUp := false; ; {
		if dropped, ok := errors.AsType[*feed.DroppedError](err); ok {
			if sent, p := a.sendPage(w, r, f, feed.Page{Cursor: dropped.Cursor, CaughtUp: true}, true); !sent {
				return p
			}
		}
		reset := errors.Is(err, feed.ErrStartOver)
		if reset {
			f.Cursor, f.Until, caughtUp = "", "", false
			a.forgetRepeats(&repeats)
			page, err = a.ownPage(w, r, f, 0)
		}
		if err != nil {
			return a.feedFailure(err)
		}
		page.Events = a.dropRepeats(&repeats, page.Events)
		if sent, p := a.sendPage(w, r, f, page, reset); !sent || r.Method == http.MethodHead {
			return p
		}
		page.Events = nil
		w.memory.Release()
		if !page.More {
			time.Sleep(streamPause)
		}
		if f.Cursor, caughtUp = page.Cursor, caughtUp || page.CaughtUp; caughtUp { // only the first catch-up needs an end
			f.Until = ""
		} else {
			f.Until = page.Until
		}
		ctx, cancel := context.WithTimeout(r.Context(), heartbeat)
		page, err = a.awaitPage(ctx, w, r, f, page)
		cancel()
		if r.Context().Err() != nil || a.deps.Feed.Stopping() || certificateExpired(r) {
			return nil
		}
	}
}

// dropRepeats is repeats.Drop. The stream forgets its keys if all streams together remember more than a quarter of the budget.
func (a *api) dropRepeats(repeats *feed.Repeats, events []feed.Event) []feed.Event {
	before := repeats.Bytes()
	events = repeats.Drop(events)
	if all := a.repeats.Add(int64(repeats.Bytes() - before)); all > int64(a.opt.Memory/4) && repeats.Bytes() > budget.Tiny {
		a.forgetRepeats(repeats)
	}
	return events
}

func (a *api) forgetRepeats(repeats *feed.Repeats) {
	a.repeats.Add(-int64(repeats.Bytes()))
	*repeats = feed.Repeats{}
}

// sendPage sends a page if the client still has the right to it.
func (a *api) sendPage(w *recorder, r *http.Request, f follower, page feed.Page, reset bool) (sent bool, p *web.Problem) {
	defer a.takeAnswerTurn()()
	if p := a.judge(r, access.Read, f.Bucket); p != nil {
		return false, p
	}
	doc := a.changesJSON(page, f.values)
	doc.Reset, doc.Until = reset, ""
	defer a.weighPage(w, r, f.Bucket)
	return sendEvent(w, "id: "+page.Cursor, documentOf(doc)) == nil, nil
}

// certificateExpired reports whether the client's certificate has expired since the request began.
func certificateExpired(r *http.Request) bool {
	return r.TLS != nil && len(r.TLS.VerifiedChains) > 0 && time.Now().After(r.TLS.VerifiedChains[0][0].NotAfter)
}

// sendEvent sends one field and the data. The first event begins the answer.
func sendEvent(w *recorder, field string, data document) error {
	if w.code == 0 {
		w.Header().Set("Content-Type", eventStream)
		w.Header().Set("X-Accel-Buffering", "no") // or nginx holds the events back
		w.WriteHeader(http.StatusOK)
		field = "retry: 1000\n" + field
	}
	err := buffered(w, func(out *bufio.Writer) {
		_, _ = out.WriteString(field + "\ndata: ")
		data.writeTo(out)
		_ = out.WriteByte('\n')
	})
	if err != nil {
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
	_ = sendEvent(w, "event: problem", document{outline: web.JSONLine(p)}) // the stream ends either way
	return true
}
