package server

import (
	"context"
	"net/http"
	"time"
)

// shedTime is how long Shed waits for the next request of each connection.
const shedTime = 2 * time.Second

// Shed ends all kept-alive connections, so that their clients connect anew through a load balancer. The server goes on serving.
//
// A request fails if it crosses the closing of its idle connection. So Shed first tells the busy clients with their next answer,
// and only then closes the connections that have stayed idle.
func (s *Server) Shed(ctx context.Context) {
	s.shedding.Store(true)
	select {
	case <-time.After(shedTime):
	case <-ctx.Done():
	}
	s.SetKeepAlivesEnabled(false)
}

// EndShedding undoes Shed, after that call has returned.
func (s *Server) EndShedding() {
	s.shedding.Store(false)
	s.SetKeepAlivesEnabled(true)
}

func (s *Server) withShedding(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if s.shedding.Load() {
			w.Header().Set("Connection", "close") // HTTP/2 sends GOAWAY instead
		}
		next.ServeHTTP(w, r)
	})
}
