package api

import (
	"fmt"
	"net/http"

	"github.com/dunlindb/dunlin/api/admin"
	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/internal/kv"
)

// quotaRefusal is not retryable, because every node would give the same answer.
func quotaRefusal(e *kv.QuotaError) *web.Problem {
	return web.NewProblem(http.StatusInsufficientStorage, "quota",
		fmt.Sprintf("%v of %s, with %d bytes of values and notes of recent writes, so it takes only writes that "+
			"replace a value by no larger one; delete keys, or raise max_size", e, admin.SizeText(e.Limit), e.Bytes)).NothingStored()
}
