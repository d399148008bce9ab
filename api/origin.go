package api

import (
	"fmt"
	"net/http"

	"github.com/dunlindb/dunlin/api/web"
)

// checkOrigin refuses what a page of another site asks for through its visitor's browser: changes, and, where
// Options.LoopbackHosts is set, everything that is sent to another name than this machine's own. Such a name belongs to the
// page, whose owner can let it point here (DNS rebinding). Requests of other programs than browsers pass.
func (a *api) checkOrigin(r *http.Request) *web.Problem {
	if a.opt.LoopbackHosts && !web.IsLoopback(r.Host) {
		return web.NewProblem(http.StatusForbidden, "host", fmt.Sprintf("this node answers only requests to this machine's own names, not to %q; "+
			"use localhost or 127.0.0.1, or turn off the node's setting --loopback-hosts (DUNLIN_LOOPBACK_HOSTS)", web.Shorten(r.Host)))
	}
	if a.origins.Check(r) == nil {
		return nil
	}
	p := web.NewProblem(http.StatusForbidden, "cross-origin", "a page of another site may change nothing here")
	if origin := r.Header.Get("Origin"); origin != "" && origin != "null" {
		p.Detail = fmt.Sprintf("a page of %s may change nothing here; to allow it, start the nodes with --trusted-origins %[1]s", web.Shorten(origin))
	}
	return p
}
