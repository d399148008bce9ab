package s3

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
)

// world is a store in memory. Every address leads to it, so no test reaches a network.
type world struct {
	*testing.T
	store  http.Handler
	conns  chan net.Conn
	closed chan struct{}
	notes  []string

	mu       sync.Mutex
	trouble  http.HandlerFunc // answers instead of the store, if not nil
	requests []*http.Request
}

// environment removes the AWS settings of this machine, and sets NAME=VALUE. A value that begins with @ is the content of a file.
func environment(t *testing.T, settings ...string) {
	for _, v := range os.Environ() {
		if name, _, _ := strings.Cut(v, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	t.Setenv("HOME", t.TempDir())
	for _, v := range settings {
		name, value, _ := strings.Cut(v, "=")
		if text, ok := strings.CutPrefix(value, "@"); ok {
			value = filepath.Join(t.TempDir(), "file")
			if err := os.WriteFile(value, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		t.Setenv(name, value)
	}
}

var plainKeys = []string{"AWS_ACCESS_KEY_ID=id", "AWS_SECRET_ACCESS_KEY=secret", "AWS_REGION=us-east-1"}

// inWorld runs a test in virtual time.
func inWorld(t *testing.T, name string, settings []string, test func(w *world)) {
	t.Run(name, func(t *testing.T) {
		environment(t, settings...)
		synctest.Test(t, func(t *testing.T) {
			w := &world{T: t, conns: make(chan net.Conn), closed: make(chan struct{})}
			w.store = gofakes3.New(s3mem.New(), gofakes3.WithAutoBucket(true)).Server()
			server := &http.Server{Handler: w, ErrorLog: log.New(io.Discard, "", 0)}
			go func() { _ = server.Serve(w) }()
			defer server.Close()
			test(w)
		})
	})
}

func (w *world) Accept() (net.Conn, error) {
	select {
	case c := <-w.conns:
		return c, nil
	case <-w.closed:
		return nil, net.ErrClosed
	}
}

func (w *world) Close() error   { close(w.closed); return nil }
func (w *world) Addr() net.Addr { return &net.TCPAddr{} }

func (w *world) ServeHTTP(out http.ResponseWriter, r *http.Request) {
	w.mu.Lock()
	trouble := w.trouble
	w.requests = append(w.requests, r.Clone(r.Context()))
	w.mu.Unlock()
	if trouble == nil {
		trouble = w.store.ServeHTTP
	}
	trouble(out, r)
}

func (w *world) set(trouble http.HandlerFunc) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.trouble = trouble
}

func (w *world) seen() []*http.Request {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.requests)
}

func (w *world) last() *http.Request { return w.seen()[len(w.seen())-1] }

func (w *world) open(opt Options) (*Bucket, error) {
	opt.Note = func(text string) { w.notes = append(w.notes, text) }
	opt.dial = func(context.Context, string, string) (net.Conn, error) {
		near, far := net.Pipe()
		w.conns <- far
		return near, nil
	}
	return Open("backups", opt)
}

func (w *world) bucket() *Bucket { return must(w.open(Options{Endpoint: "http://store.test"})) }

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func wantError(t testing.TB, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want %q", err, text)
	}
}

func refuse(status int, code, more string) http.HandlerFunc {
	return func(out http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		out.WriteHeader(status)
		fmt.Fprintf(out, "<Error><Code>%s</Code><Message>%[1]s</Message>%s</Error>", code, more)
	}
}
