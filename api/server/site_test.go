package server

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/dunlindb/dunlin/api/apitest"
	"github.com/dunlindb/dunlin/api/web"
)

// site is a handler that serves values by their paths, and reads the bodies of writes.
type site struct {
	values           map[string]string
	before, after    func() // are called around each request
	inFlight, writes atomic.Int64
}

func newSite() *site {
	return &site{values: map[string]string{"/livez": "ok\n"}, before: func() {}, after: func() {}}
}

func (s *site) put(path, value string) { s.values[path] = value }

func (s *site) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.inFlight.Add(1)
	defer s.inFlight.Add(-1)
	s.before()
	defer s.after()
	value, found := s.values[r.URL.Path]
	switch {
	case r.Method != http.MethodGet:
		s.writes.Add(1)
		if _, err := io.Copy(io.Discard, r.Body); err == nil {
			w.WriteHeader(http.StatusCreated)
		}
	case found:
		web.Send(w, http.StatusOK, []byte(value))
	default:
		web.NewProblem(http.StatusNotFound, "absent", "no value").Write(w)
	}
}

// serve serves the site on a port until the test ends, and returns the address.
func (s *site) serve(t *testing.T, opt Options) string {
	l := apitest.Listen(t)
	s.serveOn(t, opt, l)
	return l.Addr().String()
}

// pipes serves the site in memory until the test ends.
func (s *site) pipes(t *testing.T, opt Options) *apitest.Pipes {
	p := apitest.NewPipes()
	s.serveOn(t, opt, p)
	return p
}

func (s *site) serveOn(t *testing.T, opt Options, l net.Listener) {
	server := New(opt, s)
	go server.Serve(l)
	t.Cleanup(func() { server.Close() })
}

// askAt sends a request on a new connection, and returns the answer.
func askAt(t *testing.T, addr, request string) *http.Response {
	t.Helper()
	c := apitest.Dial(t, addr)
	apitest.Send(t, c, request)
	return apitest.Receive(t, bufio.NewReader(c))
}
