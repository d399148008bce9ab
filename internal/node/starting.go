package node

import (
	"net/http"
	"sync"
)

// starting answers /livez while the node opens its data, so that no supervisor ends a node that is starting. Other requests wait.
type starting struct {
	name string
	over chan struct{}
	once sync.Once
	next http.Handler // set when over is closed; nil: the start has failed
}

func newStarting(name string) *starting { return &starting{name: name, over: make(chan struct{})} }

// end passes all requests to next from now on. Only the first call counts.
func (s *starting) end(next http.Handler) {
	s.once.Do(func() {
		s.next = next
		close(s.over)
	})
}

func (s *starting) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	select {
	case <-s.over:
	default:
		if r.URL.Path == "/livez" && (r.Method == http.MethodGet || r.Method == http.MethodHead) {
			s.livez(w)
			return
		}
		select {
		case <-s.over:
		case <-r.Context().Done():
			panic(http.ErrAbortHandler)
		}
	}
	if s.next == nil {
		panic(http.ErrAbortHandler) // closes the connection, as the end of the process would
	}
	s.next.ServeHTTP(w, r)
}

// livez answers as package api does.
func (s *starting) livez(w http.ResponseWriter) {
	h := w.Header()
	h.Set("Server", "dunlin")
	h.Set("Dunlin-Node", s.name)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Content-Type", "text/plain; charset=utf-8")
	h.Set("Cache-Control", "no-store")
	_, _ = w.Write([]byte("ok\n")) // a client that has gone away needs no answer
}
