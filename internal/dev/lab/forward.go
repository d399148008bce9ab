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
	"github.com/dunlindb/dunlin/internal/dev/fleet"
)

// viaPrefix begins the path of a request for one node: /lab/via/n2/kv/demo/key. A page cannot call the nodes itself, because
// their ports are other origins.
const viaPrefix = "/lab/via/"

// nodeTransport passes values on as they are.
var nodeTransport = &http.Transport{MaxIdleConnsPerHost: 16, DisableCompression: true}

// target returns the node that a path names, and the rest of the path. Other paths go to the node that has run longest, because
// a node that has just started may not listen yet.
func (l *Lab) target(path string) (node fleet.Node, rest string, p *web.Problem) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if rest, named := strings.CutPrefix(path, viaPrefix); named {
		name, rest, _ := strings.Cut(rest, "/")
		m, err := l.member(name)
		if err != nil {
			return node, "", web.NewProblem(http.StatusNotFound, "not-found", err.Error())
		}
		return m.Node, "/" + rest, nil
	}
	awake := l.awake()
	if len(awake) == 0 {
		return node, "", web.NewProblem(http.StatusBadGateway, "member", "no node runs; POST /lab/reset starts all")
	}
	return slices.MinFunc(awake, func(a, b *member) int { return a.started.Compare(b.started) }).Node, path, nil
}

// forward passes a request on to a node. Server-Timing says how long the node took.
func (l *Lab) forward(w http.ResponseWriter, r *http.Request) *web.Problem {
	node, path, p := l.target(r.URL.EscapedPath())
	if p != nil {
		return p
	}
	target, err := url.Parse(node.URL(path))
	if err != nil || strings.HasPrefix(target.Path, "/lab/") { // the node would send it back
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
			web.NewProblem(http.StatusBadGateway, "member", node.Name+" does not answer: "+err.Error()).Write(w)
		},
	}).ServeHTTP(w, r)
	return nil
}
