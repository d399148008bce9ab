package api

import (
	"context"
	"net/http"

	"github.com/dunlindb/dunlin/api/server"
	"github.com/dunlindb/dunlin/api/web"
)

// refuseAbandoned refuses a write whose client has left. That client may have sent the write to another node long ago, so doing
// it now could bring an old value back, or count twice. sending says that the request's body may not have arrived yet.
func (a *api) refuseAbandoned(ctx context.Context, sending bool) *web.Problem {
	if !server.Abandoned(ctx, sending) {
		return nil
	}
	return a.abandoned()
}

// abandoned counts a write that is not done because its client has left, and returns the answer.
func (a *api) abandoned() *web.Problem {
	a.metrics.abandoned.Inc()
	p := web.NewProblem(http.StatusServiceUnavailable, "cancelled", "the client closed the connection, or its sending side, before this node "+
		"began the write; send the write again, and keep the connection open until the answer comes")
	p.Gone = true
	return p.NothingStored()
}
