package server

import (
	"cmp"
	"context"
	"crypto/tls"
	"log"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/dunlindb/dunlin/internal/freeze"
)

const (
	// maxHeader has room for the longest context that any release gives out.
	maxHeader = 96 << 10
	// maxFrame bounds the memory of an idle HTTP/2 connection.
	maxFrame = 16 << 10
	// The requests of one HTTP/2 connection share its window, and a request that waits for its turn reads no body. So the windows of
	// all streams must fit into that of the connection, which net/http wants below 4 MiB.
	streamWindow = 64 << 10
	maxStreams   = 62
	connWindow   = (maxStreams + 1) * streamWindow
)

// Options are the limits of a server. The zero value of each means its default.
type Options struct {
	HeaderTimeout time.Duration // for a client to send a request's header; 10 s
	IdleTimeout   time.Duration // between requests of one connection; 2 min
	WriteTimeout  time.Duration // for a client to take some more bytes of an answer; 60 s
	MaxConns      int           // open connections; half of the files that the process may open, at most 16384
	Memory        int           // the node's budget for requests, from which the buffers of sockets derive; 1 GiB
}

func (o Options) withDefaults() Options {
	o.HeaderTimeout = cmp.Or(o.HeaderTimeout, 10*time.Second)
	o.IdleTimeout = cmp.Or(o.IdleTimeout, 2*time.Minute)
	o.WriteTimeout = cmp.Or(o.WriteTimeout, time.Minute)
	o.MaxConns = cmp.Or(o.MaxConns, MaxConns())
	o.Memory = cmp.Or(o.Memory, 1<<30)
	return o
}

// Server is an [http.Server] with the limits of Options.
type Server struct {
	*http.Server
	limit    *connLimit
	freezes  *freeze.Detector
	shedding atomic.Bool
}

// New returns a server that listens nowhere yet.
func New(opt Options, h http.Handler) *Server {
	opt = opt.withDefaults()
	limit := newConnLimit(opt.MaxConns, opt.WriteTimeout)
	s := &Server{limit: limit, freezes: limit.freezes, Server: &http.Server{
		ReadHeaderTimeout: opt.HeaderTimeout,
		IdleTimeout:       opt.IdleTimeout,
		MaxHeaderBytes:    maxHeader,
		HTTP2: &http.HTTP2Config{
			MaxReadFrameSize: maxFrame, MaxConcurrentStreams: maxStreams,
			MaxReceiveBufferPerStream: streamWindow, MaxReceiveBufferPerConnection: connWindow,
		},
		ErrorLog: log.New(serverLog{}, "", 0),
	}}
	s.Handler = s.withShedding(withoutExpired(withStreamDeadlines(h, opt.WriteTimeout)))
	s.limit.memory = opt.Memory
	s.ConnState, s.ConnContext = s.limit.track, s.withCaller
	answerUnread(s.Server)
	return s
}

// Serve answers the listener's clients until Shutdown or Close, and then returns [http.ErrServerClosed]. It is called once.
func (s *Server) Serve(l net.Listener) error {
	return s.serve(&answeredListener{s.limit.listener(l)})
}

// ServeTLS is Serve over TLS. Both may run at once, and share the limit of connections. A handler finds a client's valid certificate
// in the request's TLS.VerifiedChains.
func (s *Server) ServeTLS(l net.Listener, config *tls.Config) error {
	return s.serve(tls.NewListener(s.limit.listener(l), config))
}

func (s *Server) serve(l net.Listener) error {
	s.freezes.Start()
	defer s.freezes.Stop()
	return s.Server.Serve(l)
}

// Shutdown stops the server gracefully. It waits one second for the first request of a connection, where [http.Server] waits five:
// browsers and load balancers open connections that they may never use.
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

// serverLog passes the log of net/http to slog. Failed handshakes have the level debug, since each port check of a load balancer
// causes one.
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
