package backup

import (
	"context"
	"fmt"

	"github.com/dunlindb/dunlin/client"
)

// postponeQuota takes max_size out of a change, until the bucket has its keys. A quota is soft, so a backup may hold more than that.
func (t *target) postponeQuota(change client.Properties) {
	if t.quota = change["max_size"]; t.quota == nil {
		return
	}
	delete(change, "max_size")
	if t.have["max_size"] != nil {
		change["max_size"] = nil
	}
}

// giveQuota sets the postponed max_size. An unfinished bucket gets none, which could refuse the next run.
func (r *restorer) giveQuota(ctx context.Context, t *target) {
	if t.quota == nil || t.Unfinished != nil {
		return
	}
	change := client.Properties{"max_size": t.quota}
	switch err := r.set(ctx, t, change); {
	case err == nil:
	case r.AcceptProperties || t.Differs != nil:
		r.Note(fmt.Sprintf("bucket %s: %v", t.Name, err))
	default:
		t.Differs = fmt.Errorf("bucket %s: %w; dunlin bucket set %s %s, or give --accept-properties", t.Name, err, t.Name, Describe(change))
	}
}
