package lab

import (
	"embed"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"syscall"
	"time"

	"github.com/dunlindb/dunlin/api/console"
	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/internal/dev/links"
)

// site has the guided steps. The laboratory serves them as /console/lab/, in place of the console's empty module there.
//
//go:embed site
var site embed.FS

// maxRTT bounds the round trip of a link. Beyond it, no request could succeed.
const maxRTT = 10 * time.Second

// actions are the routes that change something. Each answers with the new state.
var actions = []struct {
	path   string
	params []string
	do     func(l *Lab, r *http.Request, q web.Query) error
}{
	{"/lab/delay", []string{"from", "to", "rtt"}, (*Lab).delay},
	{"/lab/cut", []string{"from", "to", "oneway"}, (*Lab).cut},
	{"/lab/heal", []string{"from", "to", "oneway"}, (*Lab).mend},
	{"/lab/reset", nil, func(l *Lab, _ *http.Request, _ web.Query) error { return l.reset() }},
	{"/lab/nodes/{node}/kill", nil, sending(syscall.SIGKILL)},
	{"/lab/nodes/{node}/freeze", nil, sending(syscall.SIGSTOP)},
	{"/lab/nodes/{node}/thaw", nil, sending(syscall.SIGCONT)},
	{"/lab/nodes/{node}/stall", nil, stalling(true)},
	{"/lab/nodes/{node}/unstall", nil, stalling(false)},
	{"/lab/nodes/{node}/clock", []string{"by"}, (*Lab).setClock},
	{"/lab/nodes/{node}/start", nil, func(l *Lab, r *http.Request, _ web.Query) error { return l.owner.Start(r.PathValue("node")) }},
	{"/lab/nodes/{node}/wipe", nil, func(l *Lab, r *http.Request, _ web.Query) error { return l.wipe(r.Context(), r.PathValue("node")) }},
}

// Handler returns the server of the laboratory. It answers /lab/ and /console/ itself, and passes all other requests on to a
// node that runs. Like the nodes of dev, it refuses pages of other sites, and names that are not this machine's.
func (l *Lab) Handler() http.Handler {
	own, origins := l.routes(), http.NewCrossOriginProtection()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var p *web.Problem
		w.Header().Set("X-Content-Type-Options", "nosniff")
		file, isFile := strings.CutPrefix(r.URL.Path, "/console/")
		switch {
		case !web.IsLoopback(r.Host):
			p = web.NewProblem(http.StatusForbidden, "host", "the laboratory answers only requests to localhost or 127.0.0.1")
		case origins.Check(r) != nil:
			p = web.NewProblem(http.StatusForbidden, "cross-origin", "a page of another site may change nothing here")
		case isFile && strings.HasPrefix(file, "lab/"):
			p = console.ServeFile(w, r, site, "site/"+file)
		case isFile:
			p = console.Serve(w, r, file)
		case console.Redirect(w, r):
		case strings.HasPrefix(r.URL.Path, "/lab/") && !strings.HasPrefix(r.URL.Path, viaPrefix):
			w.Header().Set("Cache-Control", "no-store")
			own.ServeHTTP(w, r)
		default:
			p = l.forward(w, r)
		}
		if p != nil {
			p.Write(w)
		}
	})
}

func (l *Lab) routes() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /lab/{$}", func(w http.ResponseWriter, _ *http.Request) { web.WriteJSON(w, http.StatusOK, l.state()) })
	mux.HandleFunc("GET /lab/copies", l.serveCopies)
	var known []string
	for _, a := range actions {
		known = append(known, a.path)
		mux.HandleFunc("POST "+a.path, func(w http.ResponseWriter, r *http.Request) {
			q, p := web.ParseQuery(r.URL.RawQuery, a.params)
			if p != nil {
				p.Write(w)
			} else if err := a.do(l, r, q); err != nil {
				web.NewProblem(http.StatusBadRequest, "request", err.Error()).Write(w)
			} else {
				web.WriteJSON(w, http.StatusOK, l.state())
			}
		})
	}
	mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
		routes := "the laboratory has GET /lab/ and /lab/copies, and POST " + strings.Join(known, ", ")
		web.NewProblem(http.StatusNotFound, "not-found", routes).Write(w)
	})
	return mux
}

func sending(s syscall.Signal) func(*Lab, *http.Request, web.Query) error {
	return func(l *Lab, r *http.Request, _ web.Query) error { return l.signal(r.PathValue("node"), s) }
}

// sides returns the two lists of nodes of a request.
func sides(q web.Query) (from, to string, err error) {
	from, to = q.Value("from"), q.Value("to")
	if from == "" {
		err = errors.New("from is missing: name the nodes of one side, such as from=n3")
	}
	return from, to, err
}

func (l *Lab) delay(_ *http.Request, q web.Query) error {
	from, to, err := sides(q)
	if err != nil {
		return err
	}
	text := q.Value("rtt")
	rtt, err := time.ParseDuration(text)
	if err != nil || rtt < 0 || rtt > maxRTT {
		return fmt.Errorf("rtt=%.40q is no round trip; use 0 to %v, with a unit, such as rtt=70ms", text, maxRTT)
	}
	return l.change(from, to, true, func(w *links.Way) { w.Delay = rtt / 2 })
}

func (l *Lab) cut(_ *http.Request, q web.Query) error { return l.setCut(q, true) }

// mend ends the cuts that the request names. Without parameters, it ends all cuts.
func (l *Lab) mend(_ *http.Request, q web.Query) error {
	if len(q) == 0 {
		l.heal()
		return nil
	}
	return l.setCut(q, false)
}

func (l *Lab) setCut(q web.Query, cut bool) error {
	from, to, err := sides(q)
	if err != nil {
		return err
	}
	oneway, p := q.Boolean("oneway", false)
	if p != nil {
		return errors.New(p.Detail)
	}
	return l.change(from, to, !oneway, func(w *links.Way) { w.Cut = cut })
}
