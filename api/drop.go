package api

import (
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/internal/model/quorum"
	"github.com/dunlindb/dunlin/internal/peer"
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
	Deleted      int    `json:"deleted"`
	Next         string `json:"next,omitempty"` // the after of the request that deletes the rest
	NextEncoding string `json:"next_encoding,omitempty"`
	Incomplete   bool   `json:"incomplete,omitempty"` // keys that were written before the request may stay
	// Missing are the members that may hold such keys, and the live ones that have not confirmed the reset of the properties.
	Missing []string `json:"missing,omitempty"`
}

// addMissing keeps Missing sorted, with each name once.
func (d *droppedJSON) addMissing(names ...string) {
	d.Missing = append(d.Missing, names...)
	slices.Sort(d.Missing)
	d.Missing = slices.Compact(d.Missing)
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
		unconfirmed, p := a.admin.ResetBucket(r, l.Bucket, l.Timeout)
		if p != nil {
			p.Detail = "the keys are deleted, but the properties stay: " + p.Detail
			return p
		}
		doc.addMissing(unconfirmed...)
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
