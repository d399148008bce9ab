package api

import (
	"context"
	"net/http"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/internal/kv"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/internal/quorum"
)

const (
	dropPage    = 2000 // keys that are listed at once
	dropWorkers = 64
	roomPause   = 250 * time.Millisecond // between two tries of a delete that found no room
)

// dropQuery are the parameters of the listing and the deletes of a drop, whatever the bucket's r and w are. A drop finds the keys of
// every region, and deletes them in every region.
func dropQuery(t target, timeout time.Duration) web.Query {
	r := "quorum"
	if meets := t.MeetingAll(); meets.Level != quorum.Majority && !t.Strong {
		r = strconv.Itoa(meets.Count)
	}
	return web.Query{{Name: "r", Value: r}, {Name: "w", Value: "each"}, {Name: "timeout", Value: timeout.String()}}
}

// droppedJSON is the answer to a DELETE of a bucket, or of a range.
type droppedJSON struct {
	Deleted      int      `json:"deleted"`
	Next         string   `json:"next,omitempty"` // the after of the request that deletes the rest
	NextEncoding string   `json:"next_encoding,omitempty"`
	Missing      []string `json:"missing,omitempty"` // live members that have not confirmed the reset of the properties
}

// status is 202 while keys are left.
func (d droppedJSON) status() int {
	if d.Next != "" {
		return http.StatusAccepted
	}
	return http.StatusOK
}

// dropBucket deletes all keys of a bucket. The properties go last: the deletes need them.
func (a *api) dropBucket(w http.ResponseWriter, r *http.Request, q web.Query) *web.Problem {
	l, p := a.listingOf(w, r, q)
	if p != nil {
		return p
	}
	keep, p := q.Boolean("keep_properties", false)
	if p != nil {
		return p
	}
	t, p := a.target(l.Bucket, "")
	if p != nil {
		return p
	}
	each := dropQuery(t, l.Timeout)
	c, p := a.reading(each, t.Props, t.replicas)
	if p != nil {
		return p
	}
	l.ReadOptions = c.ReadOptions
	doc, p := a.deleteListed(r, l, each)
	if p == nil || p.Outcome == peer.Indeterminate {
		a.recordDrop(r, l.Bucket)
	}
	if p != nil {
		return p
	}
	if doc.Next == "" && !keep {
		a.recordReset(r, l.Bucket)
		if doc.Missing, p = a.admin.ResetBucket(r, l.Bucket, l.Timeout); p != nil {
			p.Detail = "the keys are deleted, but the properties stay: " + p.Detail
			return p
		}
	}
	return web.WriteJSON(w, doc.status(), doc)
}

// recordDrop notes a drop, even an unfinished one. A failure does not fail the drop, which may be what frees the disk.
func (a *api) recordDrop(r *http.Request, bucket string) {
	if a.deps.Drops == nil {
		return
	}
	ctx, cancel := a.timeouts.Working(r.Context(), time.Second)
	defer cancel()
	if err := a.deps.Drops.Record(ctx, bucket); err != nil {
		a.log.Warn("cannot record the drop of a bucket, so a repeated import may pass over its records; give that import --restart",
			"bucket", bucket, "err", err)
	}
}

// deleteListed deletes the keys of a listing one by one, with the parameters q. Their tombstones keep a returning replica from reviving
// them. It begins no further page after half of the timeout.
func (a *api) deleteListed(r *http.Request, l kv.Listing, q web.Query) (doc droppedJSON, p *web.Problem) {
	l.Limit = dropPage
	for stop := a.deps.Now().Add(l.Timeout / 2); ; {
		page, p := a.dropPage(r, l, q)
		if p != nil {
			if doc.Deleted > 0 || p.Outcome == peer.Indeterminate {
				p.Detail += "; other keys may be deleted, and the same request deletes the rest"
				p.Outcome = peer.Indeterminate
			}
			return doc, p
		}
		doc.Deleted, l.After = doc.Deleted+len(page.Keys), page.Next
		if page.Next == "" || !a.deps.Now().Before(stop) {
			next := textOfKey(page.Next)
			doc.Next, doc.NextEncoding = next.Key, next.KeyEncoding
			return doc, nil
		}
	}
}

// dropPage lists one page of keys and deletes them.
func (a *api) dropPage(r *http.Request, l kv.Listing, q web.Query) (kv.Page, *web.Problem) {
	turn, err := a.awaitTurn(r.Context(), listingWork(l), maxBulkWait)
	if err != nil {
		return kv.Page{}, a.waitFailure(l.Bucket, true, err)
	}
	ctx, cancel := a.timeouts.Working(r.Context(), l.Timeout)
	defer cancel()
	page, err := func() (kv.Page, error) {
		defer turn.End() // each delete takes its own turn
		return a.deps.KV.List(ctx, l)
	}()
	if err != nil {
		return page, a.listFailure(l, err).NothingStored()
	}
	problems := make([]*web.Problem, len(page.Keys))
	group, running := errgroup.WithContext(context.Background())
	group.SetLimit(dropWorkers)
	for i, key := range page.Keys {
		if running.Err() != nil {
			break
		}
		group.Go(func() error {
			if problems[i] = a.deleteAwaitingRoom(ctx, r, l.Bucket, key, q); problems[i] != nil {
				return context.Canceled // begin no further delete
			}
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

// deleteAwaitingRoom deletes one key. While the disks refuse, it tries again until ctx ends: the nodes need a moment to free the room
// of the keys before it.
func (a *api) deleteAwaitingRoom(ctx context.Context, r *http.Request, bucket, key string, q web.Query) *web.Problem {
	for {
		p := a.operate(r, &operation{op: "delete", bucket: bucket, key: key}, q).Problem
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
