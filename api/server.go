package api

import (
	"context"
	"crypto/tls"
	"log"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"time"
)

const (
	// maxHeader is above the longest context that is given out, so that every client can send it back.
	maxHeader = 96 << 10
	// maxFrame is what an idle connection of HTTP/2 may keep in memory.
	maxFrame = 16 << 10
	// The requests of one HTTP/2 connection share its window, and a request that waits for its turn reads no body. So the windows of
	// all streams must fit into that of the connection, which net/http wants below 4 MiB.
	streamWindow = 64 << 10
	maxStreams   = 62
	connWindow   = (maxStreams + 1) * streamWindow
)

// Server answers clients over HTTP/1.1, and over TLS by HTTP/2 as well, with the bounds of its options on what a client may take:
// time for a handshake, a header, a body, an answer, and between requests, and how many connections.
type Server struct {
	*http.Server
	limit *connLimit
}

// NewServer returns a server that listens nowhere yet.
func NewServer(opt Options, h http.Handler) *Server {
	opt = opt.withDefaults()
	s := &Server{limit: newConnLimit(opt.MaxConns, opt.WriteTimeout), Server: &http.Server{
		Handler:           withoutExpired(takenInTime(h, opt)),
		ReadHeaderTimeout: opt.HeaderTimeout,
		IdleTimeout:       opt.IdleTimeout,
		MaxHeaderBytes:    maxHeader,
		HTTP2: &http.HTTP2Config{
			MaxReadFrameSize: maxFrame, MaxConcurrentStreams: maxStreams,
			MaxReceiveBufferPerStream: streamWindow, MaxReceiveBufferPerConnection: connWindow,
		},
		ErrorLog: log.New(serverLog{}, "", 0),
	}}
	s.ConnState = s.limit.track
	answerUnread(s.Server)
	return s
}

// Serve answers the listener's clients until Shutdown or Close, and then returns [http.ErrServerClosed]. It is called once.
func (s *Server) Serve(l net.Listener) error {
	return s.Server.Serve(&answeredListener{s.limit.listener(l)})
}

// ServeTLS is Serve for clients over TLS, beside those of Serve. If a client has a certificate of an authority that config names, it
// is the first of a chain in the request's TLS.VerifiedChains, and its common name is the user.
func (s *Server) ServeTLS(l net.Listener, config *tls.Config) error {
	return s.Server.Serve(tls.NewListener(s.limit.listener(l), config))
}

// Shutdown is that of [http.Server], but waits at most a second, and not five, for the first request of a connection. Browsers and load
// balancers connect ahead of requests that they may never make.
func (s *Server) Shutdown(ctx context.Context) error {
	s.limit.closeIdle(leastIdle)
	rest := time.AfterFunc(leastIdle, func() { s.limit.closeIdle(0) })
	defer rest.Stop()
	return s.Server.Shutdown(ctx)
}

// withoutExpired hides a client's certificate when it has expired. TLS checks it only when the connection begins.
func withoutExpired(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.TLS != nil && len(r.TLS.VerifiedChains) > 0 && time.Now().After(r.TLS.VerifiedChains[0][0].NotAfter) {
			state := *r.TLS // all requests of the connection share the original
			state.VerifiedChains = nil
			r = r.WithContext(r.Context())
			r.TLS = &state
		}
		next.ServeHTTP(w, r)
	})
}

// serverLog takes the log of net/http. Load balancers that only look whether the port is open fail a handshake each time, so failed
// handshakes are logged at the level debug.
type serverLog struct{}

func (serverLog) Write(line []byte) (int, error) {
	text := strings.TrimSuffix(string(line), "\n")
	if strings.HasPrefix(text, "http: TLS handshake error") {
		slog.Debug(text, "op", "tls")
	} else {
		slog.Warn(text, "op", "http")
	}
	return len(line), nil
}
