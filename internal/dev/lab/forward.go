package lab

import (
	"fmt"
	"net/http"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/dunlindb/dunlin/api/web"
)

// viaPrefix begins the path of a request for one node: /lab/via/n2/kv/demo/key. A page cannot call the nodes itself, because
// their ports are other origins.
const viaPrefix = "/lab/via/"

// nodeTransport passes values on as they are.
var nodeTransport = &http.Transport{MaxIdleConnsPerHost: 16, DisableCompression: true}

// forward passes a request on to the node that its path names, or else to the first node that runs. Server-Timing says how long
// the node took.
func (l *Lab) forward(w http.ResponseWriter, r *http.Request) *web.Problem {
	nodes, path := l.state().Nodes, r.URL.EscapedPath()
	i := slices.IndexFunc(nodes, func(n nodeJSON) bool { return n.State == running })
	if rest, named := strings.CutPrefix(path, viaPrefix); named {
		name, rest, _ := strings.Cut(rest, "/")
		if i, path = slices.IndexFunc(nodes, func(n nodeJSON) bool { return n.Name == name }), "/"+rest; i < 0 {
			return web.NewProblem(http.StatusNotFound, "not-found", fmt.Sprintf("no node is named %.40q", name))
		}
	}
	if i < 0 {
		return web.NewProblem(http.StatusBadGateway, "member", "no node runs; POST /lab/reset starts all")
	}
	target, err := url.Parse(nodes[i].URL + path)
	if err != nil || strings.HasPrefix(path, "/lab/") { // the node would send it back
		return web.NewProblem(http.StatusNotFound, "not-found", "no such path")
	}
	target.RawQuery = r.URL.RawQuery
	start := time.Now()
	w.Header().Del("X-Content-Type-Options") // the node sets it
	(&httputil.ReverseProxy{
		Transport: nodeTransport,
		Rewrite:   func(p *httputil.ProxyRequest) { p.Out.URL = target },
		ModifyResponse: func(res *http.Response) error {
			res.Header.Set("Server-Timing", fmt.Sprintf("node;dur=%.3f", time.Since(start).Seconds()*1000))
			return nil
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			web.NewProblem(http.StatusBadGateway, "member", nodes[i].Name+" does not answer: "+err.Error()).Write(w)
		},
	}).ServeHTTP(w, r)
	return nil
}
