package api

import (
	"context"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/internal/kv"
	"github.com/dunlindb/dunlin/internal/kv/undelivered"
	"github.com/dunlindb/dunlin/internal/model/quorum"
	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/ring"
)

const (
	dropPage    = 2000 // keys that are listed at once
	dropWorkers = 64
	roomPause   = 250 * time.Millisecond // between two tries of a delete that found no room
	maxHintWait = 10 * time.Second
)

// hintFinder is an *undelivered.Finder.
type hintFinder interface {
	Await(context.Context, replica.KeyRange) undelivered.Result
	Down() []ring.NodeID
}

// deletion is one request that deletes the keys of a listing. internal/kv/undelivered/DESIGN.md explains its steps.
type deletion struct {
	*api
	r       *http.Request
	listing kv.Listing
	query   web.Query // of an ordinary delete

	deleted    atomic.Int64
	thorough   atomic.Bool // all primaries are expected to answer
	incomplete atomic.Bool // older keys may stay
}

// deleteListed deletes the keys of a listing one by one, with the parameters q. Their tombstones keep a returning replica from reviving
// them. It waits for the range's hints first, and then begins no further page after half of the timeout.
func (a *api) deleteListed(r *http.Request, l kv.Listing, q web.Query) (doc droppedJSON, p *web.Problem) {
	l.Limit = dropPage
	d := &deletion{api: a, r: r, listing: l, query: q}
	missing := d.awaitHints()
	for stop := a.deps.Now().Add(l.Timeout / 2); ; {
		page, p := d.deletePage()
		if p != nil && len(page.Uneven) > 0 { // the request's own quorum may not list the key that failed, and then needs no such delete
			d.fallBack()
			if page, p = d.deletePage(); p != nil {
				p.Outcome = peer.Indeterminate
			}
		}
		doc.Deleted = int(d.deleted.Load())
		if p != nil {
			if doc.Deleted > 0 || p.Outcome == peer.Indeterminate {
				p.Detail += "; other keys may be deleted, and the same request deletes the rest"
				p.Outcome = peer.Indeterminate
			}
			return doc, p
		}
		d.listing.After = page.Next
		if page.Next == "" || !a.deps.Now().Before(stop) {
			next := textOfKey(page.Next)
			doc.Next, doc.NextEncoding = next.Key, next.KeyEncoding
			break
		}
	}
	if doc.Incomplete = d.incomplete.Load(); doc.Incomplete && a.deps.Hints != nil {
		for _, id := range slices.Concat(missing, a.deps.Hints.Down()) { // a member may have died meanwhile
			doc.addMissing(a.nameOf(id))
		}
	}
	return doc, nil
}

// awaitHints waits for the delivery of the range's hints, and returns the members that may still hold some.
func (d *deletion) awaitHints() []ring.NodeID {
	l := d.listing
	if l.Strong { // a majority holds each write, and there are no hints
		return nil
	}
	var found undelivered.Result
	if d.deps.Hints != nil {
		ctx, cancel := d.timeouts.Working(d.r.Context(), min(l.Timeout, maxHintWait))
		defer cancel()
		found = d.deps.Hints.Await(ctx, replica.KeyRange{Bucket: l.Bucket, Prefix: l.Prefix, After: l.After, Before: l.Before})
	}
	d.thorough.Store(!found.Silent)
	d.incomplete.Store(found.Silent || len(found.Missing) > 0)
	return found.Missing
}

// fallBack makes the rest of the request use its own quorums.
func (d *deletion) fallBack() {
	d.incomplete.Store(true)
	d.thorough.Store(false)
}

// deletePage lists one page of keys and deletes them.
func (d *deletion) deletePage() (kv.Page, *web.Problem) {
	l := d.listing
	turn, err := d.awaitTurn(d.r, listingWork(l), maxBulkWait)
	if err != nil {
		return kv.Page{}, d.waitFailure(l.Bucket, true, err)
	}
	page, err := func() (kv.Page, error) {
		defer turn.End() // each delete takes its own turn
		return d.listPage()
	}()
	if err != nil {
		return page, d.listFailure(l, err).NothingStored()
	}
	ctx, cancel := d.timeouts.Working(d.r.Context(), l.Timeout)
	defer cancel()
	problems := make([]*web.Problem, len(page.Keys))
	group, running := errgroup.WithContext(context.Background())
	group.SetLimit(dropWorkers)
	for i, key := range page.Keys {
		if running.Err() != nil {
			break
		}
		_, uneven := slices.BinarySearch(page.Uneven, key)
		group.Go(func() error {
			if problems[i] = d.deleteAwaitingRoom(ctx, key, uneven); problems[i] != nil {
				return context.Canceled // begin no further delete
			}
			d.deleted.Add(1)
			return nil
		})
	}
	_ = group.Wait() // problems has the failures
	for _, p := range problems {
		if p != nil {
			p.Outcome = peer.Indeterminate // the other deletes may have succeeded
			return page, p
		}
	}
	return page, nil
}

// listPage lists from all primaries if it can, and otherwise as the request says.
func (d *deletion) listPage() (kv.Page, error) {
	if d.thorough.Load() {
		all := d.listing
		all.R, all.Compare = quorum.Resolved{Count: all.N, Level: quorum.All}, true
		if page, err := d.listWithin(all, all.Timeout/2); err == nil {
			return page, nil
		}
		d.fallBack()
	}
	return d.listWithin(d.listing, d.listing.Timeout)
}

func (d *deletion) listWithin(l kv.Listing, limit time.Duration) (kv.Page, error) {
	ctx, cancel := d.timeouts.Working(d.r.Context(), l.Timeout)
	defer cancel()
	ctx, end := context.WithTimeout(ctx, limit)
	defer end()
	return d.deps.KV.List(ctx, l)
}

// deleteAwaitingRoom deletes one key. While the disks refuse, it tries again until ctx ends: the nodes need a moment to free the room
// of the keys before it.
func (d *deletion) deleteAwaitingRoom(ctx context.Context, key string, uneven bool) *web.Problem {
	for {
		p := d.deleteKey(key, uneven)
		if p == nil || p.Status != http.StatusInsufficientStorage {
			return p
		}
		select {
		case <-ctx.Done():
			return p
		case <-time.After(roomPause):
		}
	}
}

// deleteKey deletes one key. A tombstone covers only the versions that its read has found. So if the primaries differ on the key,
// the delete reads all of them, and no hint may stand in for one.
func (d *deletion) deleteKey(key string, uneven bool) *web.Problem {
	send := func(q web.Query) resultJSON {
		return d.operate(d.r, &operation{op: "delete", bucket: d.listing.Bucket, key: key}, q)
	}
	if uneven && d.thorough.Load() {
		limit := max(d.listing.Timeout/2, time.Millisecond)
		readAll := web.Query{{Name: "r", Value: "all"}, {Name: "sloppy", Value: "false"}, {Name: "timeout", Value: limit.String()}}
		if res := send(append(readAll, d.query...)); res.Problem == nil && !res.Degraded { // the first parameter of a name counts
			return nil
		}
	}
	res := send(d.query)
	switch {
	case res.Problem != nil:
	case uneven:
		d.fallBack()
	case res.Degraded:
		d.incomplete.Store(true)
	}
	return res.Problem
}
