package api

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/internal/catalog/access"
	"github.com/dunlindb/dunlin/internal/kv"
	"github.com/dunlindb/dunlin/internal/kv/feed"
	"github.com/dunlindb/dunlin/internal/kv/watch"
	"github.com/dunlindb/dunlin/vclock"
)

var feedParams = []string{"cursor", "until", "prefix", "limit", "values", "wait", "timeout"}

// defaultEvents is the limit of a page. Members log the writes of a batch in different orders, so much shorter pages repeat keys.
const defaultEvents = 1000

// follower is a request for the changes of a bucket.
type follower struct {
	feed.Request
	values bool
	wait   time.Duration
}

func (a *api) followerOf(r *http.Request, q web.Query) (f follower, p *web.Problem) {
	if f.Bucket, p = web.BucketOf(r); p != nil {
		return f, p
	}
	if f.Cursor, f.Until, f.Prefix = q.Value("cursor"), q.Value("until"), q.Value("prefix"); len(f.Prefix) > MaxKey {
		return f, web.BadParameter("prefix", "prefix is longer than a key can be")
	}
	if f.Limit, p = q.Number("limit", defaultEvents, 1, MaxLimit); p != nil {
		return f, p
	}
	if f.values, p = q.Boolean("values", true); p != nil {
		return f, p
	}
	if f.wait, p = waitOf(q); p != nil {
		return f, p
	}
	f.Timeout, p = q.Timeout(a.opt.DefaultTimeout)
	return f, p
}

// changes answers with one page of a bucket's changes, or with a stream of pages.
func (a *api) changes(w http.ResponseWriter, r *http.Request, q web.Query) *web.Problem {
	f, p := a.followerOf(r, q)
	if p != nil {
		return p
	}
	rec := w.(*recorder)
	if accepts(r, eventStream) {
		return a.stream(rec, r, f)
	}
	page, err := a.ownPage(rec, r, f, 0)
	if err == nil && f.wait > 0 && !page.News() {
		a.leave(rec)
		ctx, cancel := a.timeouts.Working(r.Context(), f.wait)
		defer cancel()
		began := time.Now()
		f.Cursor = page.Cursor
		page, err = a.awaitPage(ctx, rec, r, f, page)
		if rec.held = time.Since(began); errors.Is(ctx.Err(), context.Canceled) {
			return a.plainFailure(context.Canceled)
		}
		defer a.takeAnswerTurn()()
		if p := a.judge(r, access.Read, f.Bucket); p != nil {
			return p
		}
	}
	if err != nil {
		return a.feedFailure(err)
	}
	w.Header().Set("Content-Type", "application/json")
	documentOf(a.changesJSON(page, f.values)).send(w, http.StatusOK)
	return nil
}

// ownPage makes a page for this follower alone. need is as in fillPage.
func (a *api) ownPage(w *recorder, r *http.Request, f follower, need int) (page feed.Page, err error) {
	err = a.fillPage(w, r, bulkWork(f.Bucket, minPageCost), need, func(room *kv.Room) (err error) {
		ctx, cancel := a.timeouts.Working(w.memory.working(r), f.Timeout)
		defer cancel()
		f.Room = room
		page, err = a.deps.Feed.Page(ctx, f.Request)
		return err
	})
	return page, err
}

// awaitPage waits for news, and holds no memory meanwhile. If memory is short for the page that the followers share, this follower
// makes a shorter one.
func (a *api) awaitPage(ctx context.Context, w *recorder, r *http.Request, f follower, last feed.Page) (feed.Page, error) {
	w.memory.Release()
	w.memory.waited, f.Room = 0, a.deps.KV.NewRoom(&w.memory.Claim)
	page, err := a.deps.Feed.Wait(ctx, f.Request, last)
	if short, ok := errors.AsType[*kv.ShortError](err); ok {
		return a.ownPage(w, r, f, short.Need)
	}
	if n := page.Bytes(); !w.memory.tiny(n) && !w.memory.Try(n) {
		return a.ownPage(w, r, f, 0)
	}
	return page, err
}

func (a *api) feedFailure(err error) *web.Problem {
	if refused, ok := errors.AsType[*refusedError](err); ok {
		return refused.problem
	}
	switch {
	case errors.Is(err, feed.ErrCursor):
		return web.BadParameter("cursor", err.Error())
	case errors.Is(err, feed.ErrUntil):
		return web.BadParameter("until", err.Error())
	case errors.Is(err, feed.ErrNoFeed):
		return web.NewProblem(http.StatusConflict, "no-feed", err.Error()+`; give it a property such as {"changes":"48h"}`)
	case errors.Is(err, feed.ErrStartOver):
		p := web.NewProblem(http.StatusGone, "start-over", err.Error())
		if _, dropped := errors.AsType[*feed.DroppedError](err); dropped {
			p.Cause = "dropped"
		}
		return p
	case errors.Is(err, feed.ErrUnavailable):
		return web.NewProblem(http.StatusServiceUnavailable, "quorum-unavailable", err.Error())
	case errors.Is(err, feed.ErrNotReady):
		return web.NewProblem(http.StatusServiceUnavailable, "not-ready", err.Error())
	case errors.Is(err, watch.ErrFull):
		return web.NewProblem(http.StatusServiceUnavailable, "overloaded", err.Error()+" at this node; try another node, or again later")
	}
	p := a.failure(err, false)
	p.Parameter = "" // a follower does not choose its quorum
	return p
}

// changesJSON is a page of changes.
type changesJSON struct {
	Changes  []eventJSON `json:"changes"`
	Cursor   string      `json:"cursor"`
	Until    string      `json:"until,omitempty"`
	More     bool        `json:"more,omitempty"`
	CaughtUp bool        `json:"caught_up,omitempty"`
	Complete bool        `json:"complete,omitempty"`
	Moving   bool        `json:"moving,omitempty"`
	Missing  []string    `json:"missing,omitempty"`
	Reset    bool        `json:"reset,omitempty"` // the stream has begun anew
}

func (c changesJSON) appendValues(to []*valueJSON) []*valueJSON {
	for i := range c.Changes {
		to = c.Changes[i].appendValues(to)
	}
	return to
}

// eventJSON is the state of a key.
type eventJSON struct {
	resultJSON
	Deleted bool `json:"deleted,omitempty"`
}

func (a *api) changesJSON(page feed.Page, values bool) changesJSON {
	doc := changesJSON{
		Changes: make([]eventJSON, len(page.Events)), Cursor: page.Cursor, More: page.More, Complete: page.Complete, Missing: page.Missing,
		Until: page.Until, CaughtUp: page.CaughtUp, Moving: page.Moving,
	}
	for i, e := range page.Events {
		j := &doc.Changes[i]
		switch {
		case e.Damage != nil:
			j.Problem = a.feedFailure(e.Damage)
			j.Problem.Retryable = false
		case e.Found():
			j.resultJSON = a.show(e.Result, nil).json()
		default:
			j.Deleted = true
		}
		if j.setKey(e.Key); !values {
			j.Value, j.Encoding = nil, ""
			for i := range j.Siblings {
				j.Siblings[i].Value, j.Siblings[i].Encoding = nil, ""
			}
		}
	}
	return doc
}

// recordReset notes that a drop is about to reset a bucket's properties, so that the bucket's followers empty their copies.
func (a *api) recordReset(r *http.Request, bucket string) {
	stamp := a.deps.Buckets.Get(bucket).Version.Stamp
	if a.deps.Resets == nil || stamp == 0 {
		return
	}
	// This node may lack the latest properties. Their stamp is before now, and that of the reset is not.
	stamp = max(stamp, vclock.StampAt(a.deps.Now().UnixMilli())-1)
	ctx, cancel := a.timeouts.Working(r.Context(), time.Second)
	defer cancel()
	if err := a.deps.Resets.Record(ctx, bucket, stamp); err != nil {
		a.log.Warn("cannot record the drop of a bucket, so its followers may keep their copies; repeat the drop", "bucket", bucket, "err", err)
	}
}
