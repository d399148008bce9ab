package feed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/dunlindb/dunlin/internal/kv"
	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/peer"
)

// A page reads fewReads keys at once. If that takes slowReads, it reads up to manyReads, as far as their values may fit the page.
const (
	fewReads, manyReads = 16, 256
	slowReads           = 20 * time.Millisecond
)

// pager makes one page.
type pager struct {
	*Service
	*view
	Request
	watch  bool     // the scans leave watches
	cursor *cursor  // moves on to the page's end
	until  *catchUp // nil: the follower has asked for no end
	page   Page
}

// Page returns the next page without waiting for a change. ctx should end after the request's Timeout. If it ends after some keys were
// read, these are the page.
func (s *Service) Page(ctx context.Context, req Request) (Page, error) {
	return s.next(ctx, req, false)
}

func (s *Service) next(ctx context.Context, req Request, watch bool) (_ Page, err error) {
	r := &pager{Service: s, Request: req, watch: watch}
	if err := r.open(ctx); err != nil {
		return Page{}, err
	}
	r.Limit = r.Room.Limit(r.Limit)
	r.page.prompt = r.cursor == nil || r.cursor.stage != following
	if r.cursor == nil {
		err = r.begin(ctx)
	}
	switch {
	case err != nil || req.Cursor == Now:
	case r.cursor.stage == listing:
		err = r.list(ctx)
	default:
		err = r.follow(ctx)
	}
	if err != nil {
		return Page{}, err
	}
	r.cursor.properties = max(r.cursor.properties, r.target.Props.Version.Stamp)
	r.page.Cursor, r.page.More = r.cursor.String(), r.cursor.stage != following
	if r.page.CaughtUp = r.page.CaughtUp || !r.page.More; !r.page.CaughtUp {
		r.page.Until = cmp.Or(r.until, &catchUp{scope: r.cursor.scope}).String()
	}
	return r.page, nil
}

// open takes the view, and checks the request against it. It leaves the cursor nil if the request has none.
func (r *pager) open(ctx context.Context) (err error) {
	if r.Cursor != "" && r.Cursor != Now {
		if r.cursor, err = parseCursor(r.Cursor); err != nil {
			return err
		}
		if r.cursor.scope != tagOf(r.Bucket, r.Prefix) {
			return fmt.Errorf("%w: it belongs to another bucket or prefix; repeat those of the first request", ErrCursor)
		}
		if r.Until != "" {
			if r.until, err = parseCatchUp(r.Until); err != nil || r.until.scope != r.cursor.scope {
				return errUntil
			}
		}
	}
	if r.view, err = r.viewOf(r.Bucket); err != nil {
		return err
	}
	if r.cursor != nil {
		if err := r.checkCursor(r.cursor, r.deps.Now()); err != nil {
			return r.explainEnd(ctx, err)
		}
	}
	if r.target.Props.Changes == 0 {
		return ErrNoFeed
	}
	return r.checkRegion()
}

// explainEnd returns a *DroppedError in place of the cursor's error, if a drop has ended the feed (rule 21).
func (r *pager) explainEnd(ctx context.Context, err error) error {
	props := r.target.Props
	if !errors.Is(err, ErrStartOver) || props.Changes != 0 || r.cursor.origin != r.origin(r.cursor.kind) {
		return err
	}
	if !r.deps.Dropped(ctx, r.Bucket, r.cursor.properties) {
		return err
	}
	r.cursor.properties = props.Version.Stamp
	return &DroppedError{Cursor: r.cursor.String()}
}

// begin makes a cursor at the ends of the logs (rule 6).
func (r *pager) begin(ctx context.Context) error {
	r.cursor = &cursor{
		scope: tagOf(r.Bucket, r.Prefix), origin: r.origin(r.kind()), kind: r.kind(),
		epoch: r.epochs.Base().Epoch(), born: r.deps.Now().Unix(), positions: map[tag]replica.LogPosition{},
	}
	if r.Cursor == Now {
		r.cursor.stage = following
	}
	scans, err := r.scanAll(ctx, true)
	for _, sc := range scans {
		if sc.err == nil {
			r.cursor.positions[memberTag(sc.member.ID)] = sc.Next
		}
	}
	if r.page.Missing = missing(scans); err != nil || r.Cursor == Now {
		return err
	}
	return r.awaitClock(ctx, r.loggedExpiries(scans)) // the positions have passed the entries of these expiries
}

// list adds the next keys of the first listing.
func (r *pager) list(ctx context.Context) error {
	brief, cancel := context.WithTimeout(ctx, r.Timeout/2) // the other half is for the values
	defer cancel()
	found, err := r.deps.Keys.List(brief, kv.Listing{
		Target: r.target, ReadOptions: r.read, Prefix: r.Prefix, After: r.cursor.after, Limit: r.Limit, Timeout: r.Timeout / 2,
	})
	if err != nil {
		return err
	}
	events, err := r.readKeys(ctx, found.Keys)
	switch {
	case err != nil:
		return err
	case len(events) < len(found.Keys):
		r.cursor.after = events[len(events)-1].Key
	case found.Next != "":
		r.cursor.after = found.Next
	default:
		r.cursor.after, r.cursor.stage = "", catchingUp
	}
	r.page.Events = slices.DeleteFunc(events, func(e Event) bool { return !e.Found() && e.Damage == nil })
	return nil
}

// follow scans the logs, reads the keys that they name, and moves the positions past these keys (rules 4 and 5).
func (r *pager) follow(ctx context.Context) error {
	scans, err := r.scanSettled(ctx)
	if err != nil {
		return err
	}
	keys := chooseKeys(scans, r.Limit)
	r.page.Events, err = r.readKeys(ctx, keys)
	if logged := r.loggedExpiries(scans); err == nil && showsExpired(r.page.Events, logged) {
		if err = r.awaitClock(ctx, logged); err == nil {
			r.page.Events, err = r.readKeys(ctx, keys)
		}
	}
	if err != nil {
		return err
	}
	r.advance(scans)
	return nil
}

// advance moves the positions past the page's events, and finds where the follower stands (rules 13 and 19).
func (r *pager) advance(scans []scan) {
	read := make(map[string]bool, len(r.page.Events))
	for _, e := range r.page.Events {
		read[e.Key] = true
	}
	oldest, newest := r.epochs.Base().Epoch(), r.epochs.Newest().Epoch()
	r.cursor.stage, r.page.Missing = following, missing(scans)
	agreed, passed, moved := true, r.until != nil, make(map[tag]replica.LogPosition, len(scans))
	for _, sc := range scans {
		if sc.err != nil {
			continue
		}
		next, more := sc.Next, sc.More
		if i := slices.IndexFunc(sc.Entries, func(e replica.LogEntry) bool { return !read[e.Key] }); i >= 0 {
			next, more = sc.Before(i), true
		}
		if more {
			r.cursor.stage = catchingUp
		}
		member := memberTag(sc.member.ID)
		r.cursor.positions[member], moved[member] = next, next
		agreed = agreed && !sc.Owes && sc.Oldest == oldest && sc.Newest == newest
		passed = r.until != nil && r.until.passes(member, sc.LogPage, next, more) && passed
	}
	whole := len(r.page.Missing) == 0
	if whole = whole && agreed && r.cursor.stage == following; whole {
		// Only now is it certain that a member which this node does not know has gone, and is not new.
		r.cursor.epoch, r.cursor.born, r.cursor.positions = oldest, 0, moved
	}
	r.page.Complete = whole && oldest == newest
	moving := !agreed || oldest != newest
	if r.cursor.stage == following {
		r.page.Moving = moving
	} else if r.until != nil {
		r.until.noteEpoch(oldest, moving)
		r.page.CaughtUp, r.page.Moving = passed, passed && r.until.moving
	}
}

// chooseKeys returns up to limit different keys. The logs take turns, so that the entries of one write tend to share a page. The first
// turn changes from page to page, or a busy log would keep a small limit to itself.
func chooseKeys(scans []scan, limit int) (keys []string) {
	var first uint64
	longest := 0
	for _, sc := range scans {
		if longest = max(longest, len(sc.Entries)); len(sc.Entries) > 0 {
			first += sc.Entries[0].Number
		}
	}
	chosen := map[string]bool{}
	for depth := range longest {
		for turn := range scans {
			sc := &scans[(first+uint64(turn))%uint64(len(scans))]
			if depth >= len(sc.Entries) || chosen[sc.Entries[depth].Key] {
				continue
			}
			key := sc.Entries[depth].Key
			if chosen[key], keys = true, append(keys, key); len(keys) == limit {
				return keys
			}
		}
	}
	return keys
}

// readKeys returns the events of the first keys, until a read fails or the values fill a page. It fails only if the first read does.
func (r *pager) readKeys(ctx context.Context, keys []string) (events []Event, err error) {
	room, width := kv.MaxPageValues, fewReads
	r.Room.AddKeys(keys)
	for len(events) < len(keys) {
		began, before := time.Now(), room
		results, errs := r.Room.ReadNext(r.target, keys[len(events):min(len(keys), len(events)+width)], func(key string) (kv.Result, error) {
			read := kv.Read{Target: r.target, ReadOptions: r.read}
			read.Key = key
			return r.deps.Keys.Read(ctx, read)
		})
		if len(results) == 0 {
			break
		}
		for i, res := range results {
			e := Event{Key: keys[len(events)], Result: res}
			if q, ok := errors.AsType[*peer.QuorumError](errs[i]); ok && q.Damaged { // rule 17
				e.Damage, errs[i] = errs[i], nil
			}
			if errs[i] != nil && len(events) == 0 {
				return nil, errs[i]
			}
			if errs[i] != nil {
				return events, nil
			}
			for _, s := range e.Live {
				room -= len(s.Value)
			}
			if events = append(events, e); room <= 0 {
				return events, nil
			}
		}
		if width = fewReads; time.Since(began) >= slowReads { // the majority needs a slow member
			width = min(manyReads, max(fewReads, room/((before-room)/len(results)+1)))
		}
	}
	return events, nil
}
