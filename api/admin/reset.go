package admin

import (
	"encoding/json"
	"net/http"
	"time"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/internal/catalog/buckets"
)

// ResetBucket gives a bucket the default properties. It returns the live members that have not confirmed that.
func (a *API) ResetBucket(r *http.Request, bucket string, timeout time.Duration) (missing []string, p *web.Problem) {
	// Every property that a GET shows is set to null, so that a new property needs no line here.
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(web.JSONLine(a.properties(bucket)), &fields); err != nil {
		return nil, a.bucketFailure(err)
	}
	nulls := map[string]any{}
	for name := range fields {
		if name != "bucket" && name != "n_of_reads" && name != "consistency" { // a strong bucket stays strong
			nulls[name] = nil
		}
	}
	patch, to, p := a.parsePatch(web.JSONLine(nulls), bucket)
	if p != nil {
		return nil, p
	}
	ctx, cancel := a.deps.Timeouts.Working(r.Context(), timeout)
	defer cancel()
	if a.deps.Buckets.Get(bucket) != (buckets.Properties{}) { // a record would count against the limit of buckets
		ids, err := a.deps.Buckets.SetLive(ctx, bucket, patch)
		if err != nil {
			return nil, a.bucketFailure(err)
		}
		missing = a.namesOf(ids)
	}
	ctx, cancel = a.deps.Timeouts.Working(r.Context(), timeout)
	defer cancel()
	_, _, p = a.place(r.WithContext(ctx), bucket, to)
	return missing, p
}
