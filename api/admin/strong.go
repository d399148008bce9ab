package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/internal/catalog/buckets"
	"github.com/dunlindb/dunlin/internal/cluster/epochs"
	"github.com/dunlindb/dunlin/internal/model/quorum"
	"github.com/dunlindb/dunlin/ring"
)

// The values of the property consistency.
const (
	eventual = "eventual"
	strong   = "strong"
)

// consistencyProperty reads consistency, and reports whether it is strong. was says whether the bucket is strong now.
func consistencyProperty(value json.RawMessage, was bool) (bool, *web.Problem) {
	s, p := textProperty("consistency", value)
	switch {
	case p != nil:
		return false, p
	case *s == strong:
		return true, nil
	case *s != eventual && *s != "":
		return false, web.BadParameter("consistency", "consistency="+web.Shorten(*s)+"; use strong or eventual")
	case was:
		return false, web.NewProblem(http.StatusConflict, "strong-bucket", "a strong bucket stays strong; copy its keys to another bucket").About("consistency")
	}
	return false, nil
}

// fitsStrong refuses the properties that a strong bucket cannot have. now are those that stay unless the patch names them.
func fitsStrong(c buckets.Patch, now buckets.Properties) *web.Problem {
	if c.Type != nil && *c.Type != "" || c.Type == nil && now.Type != "" {
		return web.BadParameter("type", `a strong bucket has no type, and counts with ?add= without one; send "type":null`)
	}
	if c.Conflict != nil && *c.Conflict == buckets.LWW || c.Conflict == nil && now.LastWriteWins {
		return web.BadParameter("conflict", `a strong bucket has no conflicts, so it cannot have conflict=lww; send "conflict":null`)
	}
	for name, value := range map[string]*string{"r": cmp.Or(c.R, &now.R), "w": cmp.Or(c.W, &now.W)} {
		if quorum.NamesRegions(*value) && !quorum.NamesMajority(*value) {
			return web.BadParameter(name, fmt.Sprintf(`a strong bucket always uses a majority of all regions' primaries, so it cannot have %s=%s; send %q:null`, name, *value, name))
		}
	}
	return nil
}

// checkUnused refuses to make a bucket strong unless every member answers that it never held a key of it, and can store the change.
func (a *API) checkUnused(ctx context.Context, bucket string) *web.Problem {
	held, heard := a.deps.Buckets.Held(ctx, nil)
	if slices.Contains(held, bucket) {
		return web.NewProblem(http.StatusConflict, "bucket-used", "the bucket has, or had, keys, so it cannot become strong; "+
			"make a bucket with a new name strong, and copy the keys there").About("consistency")
	}
	var live epochs.State
	for _, r := range a.deps.Epochs().Rings() {
		live.Layouts = append(live.Layouts, r.Layout())
	}
	silent := slices.DeleteFunc(live.WaitedFor(), func(id ring.NodeID) bool { return slices.Contains(heard, id) })
	if len(silent) > 0 {
		return web.NewProblem(http.StatusConflict, "membership", "every member must confirm that it has no key of the bucket; start or remove "+
			strings.Join(a.namesOf(silent), ", ")+" first").About("consistency")
	}
	for _, id := range live.WaitedFor() { // the bucket would serve nothing until that member has stored the change
		if !a.deps.Health.Stores(ctx, id) {
			return web.NewProblem(http.StatusConflict, "membership", "every member must store that the bucket is strong; repair the disk of "+
				a.namesOf([]ring.NodeID{id})[0]+", or remove that member, first").About("consistency")
		}
	}
	return nil
}

// awaitStrong waits until this node serves a bucket that is becoming strong, or ctx ends. It reports whether the node does.
func (a *API) awaitStrong(ctx context.Context, bucket string) bool {
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for !a.deps.Epochs().Base().Strong(bucket) {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return false
		}
	}
	return true
}
