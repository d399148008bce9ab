package api

import (
	"fmt"
	"net/http"
	"slices"

	"github.com/dunlindb/dunlin/api/web"
)

// checkOrigin refuses what a page of another site asks for through its visitor's browser: changes, and, where
// Options.LoopbackHosts is set, everything that is sent to a name that the node does not trust. Such a name may belong to the
// page, whose owner can let it point here (DNS rebinding).
func (a *api) checkOrigin(rt *route, r *http.Request) *web.Problem {
	if !rt.anyHost && !a.answersHost(r) {
		return web.NewProblem(http.StatusForbidden, "host", fmt.Sprintf("this node does not answer requests to the name %q; "+
			"use localhost or 127.0.0.1, or restart the nodes with that name in --trusted-hosts (with Compose: DUNLIN_TRUSTED_HOSTS)",
			web.Shorten(r.Host)))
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

// privateHosts is the word in Options.TrustedHosts for all hosts that a public site cannot rebind.
const privateHosts = "private"

// answersHost reports whether Options.LoopbackHosts and Options.TrustedHosts allow the request's Host.
func (a *api) answersHost(r *http.Request) bool {
	if !a.opt.LoopbackHosts || web.IsLoopback(r.Host) || slices.Contains(a.opt.TrustedHosts, web.Hostname(r.Host)) {
		return true
	}
	// Under TLS, the browser has checked the name against the node's certificate.
	return slices.Contains(a.opt.TrustedHosts, privateHosts) && (r.TLS != nil || web.IsPrivate(r.Host))
}
