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
	// without More.
	Reset  bool
	Reason string // of a Reset: why the cursor has ended; empty if there was no cursor

	More     bool     // the next page follows at once
	Complete bool     // the pages so far have every write that a majority of primaries held before this one was asked for
	Missing  []string // members that have not answered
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
	caughtUp bool   // the next request waits
	reason   string // why the last cursor has ended
	states   lastStates
}

// next makes one request. It may return neither a page nor an error. idle reports that the next request should not follow at once.
func (f *follower) next(ctx context.Context) (page *ChangePage, idle bool, err error) {
	var wait time.Duration
	if f.caughtUp {
		wait = cmp.Or(f.opt.Wait, defaultWait)
	}
	f.caughtUp = false
	ctx, cancel := context.WithTimeout(ctx, wait+f.opt.Timeout+watchSlack)
	defer cancel()
	page, err = f.b.changePage(ctx, f.opt, wait)
	switch p, refused := errors.AsType[*Problem](err); {
	case refused && p.Status == http.StatusGone && f.opt.Cursor != "":
		f.opt.Cursor, f.reason, f.states = "", cmp.Or(p.Detail, p.Error()), lastStates{}
		return nil, true, nil
	case err != nil && wait > 0 && (ctx.Err() != nil || errors.Is(err, errLate)):
		return nil, true, nil // the node hangs; a request that does not wait finds that out sooner
	case err != nil:
		return nil, true, err
	}
	if f.opt.Cursor == "" {
		page.Reset, page.Reason = true, f.reason
	}
	idle = wait > 0 && len(page.Changes) == 0 && !page.More
	f.opt.Cursor, f.caughtUp = page.Cursor, !page.More
	page.Changes = slices.DeleteFunc(page.Changes, f.states.repeats)
	return page, idle, nil
}

// changePage reads the page behind opt.Cursor.
func (b *Bucket) changePage(ctx context.Context, opt Follow, wait time.Duration) (*ChangePage, error) {
	q := url.Values{"limit": {strconv.Itoa(cmp.Or(opt.Limit, valuesPage))}}
	set(q, "prefix", opt.Prefix)
	set(q, "cursor", opt.Cursor)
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
		return nil, err
	}
	var doc struct {
		Changes  []KeyChange `json:"changes"`
		Cursor   string      `json:"cursor"`
		More     bool        `json:"more"`
		Complete bool        `json:"complete"`
		Missing  []string    `json:"missing"`
	}
	if err := json.Unmarshal(a.body, &doc); err != nil {
		return nil, &finalError{fmt.Errorf("client: %s: reading a page of changes: %w", a.endpoint, err)}
	}
	if doc.Cursor == "" {
		return nil, &finalError{fmt.Errorf("client: %s: the answer has no cursor, so it is no page of changes", a.endpoint)}
	}
	return &ChangePage{Changes: doc.Changes, Cursor: doc.Cursor, More: doc.More, Complete: doc.Complete, Missing: doc.Missing}, nil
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
