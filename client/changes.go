package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"
)

const (
	pathChanges = "/changes/"
	// rememberedKeys is for how many of the latest keys Changes drops a repeated state, at least.
	rememberedKeys = 10_000
)

// CursorNow is the Follow.Cursor that skips the keys that exist already.
const CursorNow = "now"

// Follow are the parameters of Changes.
type Follow struct {
	Prefix   string        // only keys that start so; a cursor is valid only with its own prefix
	Cursor   string        // of the last page that was applied, or CursorNow; empty: all keys come first
	NoValues bool          // leave out the bytes of the values
	Limit    int           // most changes of one page; 0: 1,000
	Wait     time.Duration // bounds each request that waits for a change; 0: 30 s
	Timeout  time.Duration // the node's time limit for one page; 0: its default
}

// ChangePage is a page of Changes. Apply it, and then keep its Cursor, also if it has no changes.
type ChangePage struct {
	Changes []KeyChange
	Cursor  string

	// Reset says that a listing of all keys begins with this page. Build a new copy, and drop the old one at the first page
	// with CaughtUp.
	Reset  bool
	Reason string // of a Reset: why the cursor has ended; empty if there was no cursor

	More     bool     // the next page follows at once
	Complete bool     // the pages so far have every write that a majority of primaries held before this one was asked for
	Missing  []string // members that have not answered

	// CaughtUp says that the changes from before the call of Changes, or before the latest Reset, have come. It does not wait for
	// members that are Missing or Moving. Every page without More has CaughtUp. On a busy bucket, a page may have both.
	CaughtUp bool
	Moving   bool // of a page with CaughtUp: members are changing, so some earlier changes may come later

	// Dropped says that the bucket was dropped. The page has Reset and CaughtUp, no changes, and the Cursor that has ended.
	// An error follows, unless the bucket has a feed again.
	Dropped bool
}

// KeyChange is the state of a key that may have changed.
type KeyChange struct {
	Entry
	ETag    string
	Fence   uint64   // as Object.Fence
	Deleted bool     // the key has no value; the follower may never have seen one
	Problem *Problem // the key's only copy is unreadable, so its state is unknown
}

// UnmarshalJSON reads an event of a node.
func (c *KeyChange) UnmarshalJSON(text []byte) error {
	var doc struct {
		ETag    string   `json:"etag"`
		Fence   uint64   `json:"fence"`
		Deleted bool     `json:"deleted"`
		Problem *Problem `json:"problem"`
	}
	if err := json.Unmarshal(text, &doc); err != nil {
		return err
	}
	*c = KeyChange{ETag: doc.ETag, Fence: doc.Fence, Deleted: doc.Deleted, Problem: doc.Problem}
	return c.Entry.UnmarshalJSON(text)
}

// Changes follows a bucket that has the property changes. A loop that applies each page ends with what Get shows. There is no
// order across keys, and a key's states may be skipped or repeated. If the cursor has ended, Changes lists all keys again: see
// ChangePage.Reset. A cursor belongs to one region, so give the client nodes of one region only.
//
// An error that may pass, such as a node that is down, is yielded, and Changes goes on unless the loop breaks. Any other error
// ends the sequence, as does the end of ctx.
func (b *Bucket) Changes(ctx context.Context, opt Follow) iter.Seq2[*ChangePage, error] {
	return func(yield func(*ChangePage, error) bool) {
		if err := opt.check(b.name); err != nil {
			yield(nil, err)
			return
		}
		f := follower{b: b, opt: opt}
		for {
			began := time.Now()
			page, idle, err := f.next(ctx)
			if ctx.Err() != nil {
				yield(nil, context.Cause(ctx))
				return
			}
			if (page != nil || err != nil) && !yield(page, err) || err != nil && !mayPass(err) {
				return
			}
			if idle {
				_ = sleep(ctx, watchPace-time.Since(began)) // the next request notices the end of ctx
			}
		}
	}
}

func (o Follow) check(bucket string) error {
	switch {
	case bucket == "":
		return errors.New("client: the bucket must not be empty")
	case o.Limit < 0:
		return badParameter("limit", fmt.Sprintf("Limit is %d", o.Limit))
	case o.Wait < 0:
		return badParameter("wait", fmt.Sprintf("Wait is %s: the time is over already", o.Wait))
	}
	return checkTimeout(o.Timeout)
}

// follower is the state of one Changes.
type follower struct {
	b        *Bucket
	opt      Follow // Cursor is that of the latest page
	waits    bool   // the next request waits
	caughtUp bool   // a page had CaughtUp, and no start-over has followed
	until    string // the token for the end of the catch-up; it costs the nodes disk, so it is empty once caughtUp is set
	reason   string // why the last cursor has ended
	states   lastStates
}

// next makes one request. It may return neither a page nor an error. idle reports that the next request should not follow at once.
func (f *follower) next(ctx context.Context) (page *ChangePage, idle bool, err error) {
	var wait time.Duration
	if f.waits {
		wait = cmp.Or(f.opt.Wait, defaultWait)
	}
	f.waits = false
	ctx, cancel := context.WithTimeout(ctx, wait+f.opt.Timeout+watchSlack)
	defer cancel()
	page, until, err := f.request(ctx, wait)
	switch p, refused := errors.AsType[*Problem](err); {
	case refused && p.Status == http.StatusGone && f.opt.Cursor != "":
		return f.startOver(p), true, nil
	case refused && p.Status == http.StatusBadRequest && p.Parameter == "until" && f.until != "":
		f.until = "" // a node of release 0.4 does not know the parameter
		return nil, false, nil
	case err != nil && wait > 0 && (ctx.Err() != nil || errors.Is(err, errLate)):
		return nil, true, nil // the node hangs; a request that does not wait finds that out sooner
	case err != nil:
		return nil, true, err
	}
	if f.opt.Cursor == "" {
		page.Reset, page.Reason = true, f.reason
	}
	idle = wait > 0 && len(page.Changes) == 0 && !page.More
	f.opt.Cursor, f.waits = page.Cursor, !page.More
	if f.caughtUp || page.CaughtUp {
		f.caughtUp, f.until = true, ""
	} else if until != "" {
		f.until = until
	}
	page.Changes = slices.DeleteFunc(page.Changes, f.states.repeats)
	return page, idle, nil
}

// startOver forgets the cursor that p has ended. If the bucket was dropped, it returns the page that empties the caller's copy.
func (f *follower) startOver(p *Problem) *ChangePage {
	ended := f.opt.Cursor
	f.opt.Cursor, f.reason, f.states = "", cmp.Or(p.Detail, p.Error()), lastStates{}
	f.caughtUp, f.until = false, ""
	if p.Cause != CauseDropped {
		return nil
	}
	return &ChangePage{Cursor: ended, Reset: true, Reason: f.reason, CaughtUp: true, Dropped: true}
}

// request reads the page behind the cursor. It also returns the page's token for the end of the catch-up, which may be empty.
func (f *follower) request(ctx context.Context, wait time.Duration) (page *ChangePage, until string, err error) {
	b, opt := f.b, f.opt
	q := url.Values{"limit": {strconv.Itoa(cmp.Or(opt.Limit, valuesPage))}}
	set(q, "prefix", opt.Prefix)
	set(q, "cursor", opt.Cursor)
	set(q, "until", f.until)
	if opt.NoValues {
		set(q, "values", "false")
	}
	if wait > 0 {
		set(q, "wait", wait.String())
	}
	common(q, opt.Timeout, false)
	a, err := b.c.do(ctx, &request{
		method: http.MethodGet, path: pathChanges + url.PathEscape(b.name), query: q, repeat: true, lane: openLane,
		header: http.Header{"Accept": {"application/json"}},
	})
	if err != nil {
		return nil, "", err
	}
	var doc struct {
		Changes  []KeyChange `json:"changes"`
		Cursor   string      `json:"cursor"`
		More     bool        `json:"more"`
		Complete bool        `json:"complete"`
		Missing  []string    `json:"missing"`
		Until    string      `json:"until"`
		CaughtUp bool        `json:"caught_up"`
		Moving   bool        `json:"moving"`
	}
	if err := json.Unmarshal(a.body, &doc); err != nil {
		return nil, "", &finalError{fmt.Errorf("client: %s: reading a page of changes: %w", a.endpoint, err)}
	}
	if doc.Cursor == "" {
		return nil, "", &finalError{fmt.Errorf("client: %s: the answer has no cursor, so it is no page of changes", a.endpoint)}
	}
	return &ChangePage{
		Changes: doc.Changes, Cursor: doc.Cursor, More: doc.More, Complete: doc.Complete, Missing: doc.Missing,
		CaughtUp: doc.CaughtUp || !doc.More, Moving: doc.Moving, // a node of release 0.4 sends no caught_up
	}, doc.Until, nil
}

// lastStates remembers the last state of the latest keys. When recent is full, it replaces older.
type lastStates struct{ recent, older map[string]keyState }

// keyState identifies a state of a key. The zero value is an unknown state.
type keyState struct {
	etag    string
	deleted bool
}

// repeats remembers the state in c, and reports whether the key's last change had the same one.
func (s *lastStates) repeats(c KeyChange) bool {
	var state keyState
	if c.Problem == nil {
		state = keyState{c.ETag, c.Deleted}
	}
	last, ok := s.recent[c.Key]
	if !ok {
		last = s.older[c.Key]
		if s.recent == nil || len(s.recent) == rememberedKeys {
			s.older, s.recent = s.recent, map[string]keyState{}
		}
	}
	s.recent[c.Key] = state
	return state == last && state != keyState{}
}
