package api

import (
	"fmt"
	"net/http"

	"github.com/dunlindb/dunlin/api/admin"
	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/internal/kv"
)

func (a *api) listBuckets(w http.ResponseWriter, r *http.Request, q web.Query) *web.Problem {
	return a.admin.ListBuckets(w, r, q, a.deps.KV.Usage)
}

func (a *api) getBucket(w http.ResponseWriter, r *http.Request, q web.Query) *web.Problem {
	return a.admin.GetBucket(w, r, q, a.deps.KV.Usage)
}

// quotaRefusal is not retryable, because every node would give the same answer.
func quotaRefusal(e *kv.QuotaError) *web.Problem {
	return web.NewProblem(http.StatusInsufficientStorage, "quota",
		fmt.Sprintf("%v of %s, with %d bytes; delete keys, or raise max_size", e, admin.SizeText(e.Limit), e.Bytes)).NothingStored()
}
