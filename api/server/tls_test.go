package server

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/api/apitest"
)

// securePipes serves the handler over TLS in memory, until the test ends.
func securePipes(t *testing.T, k *apitest.Keys, opt Options, h http.Handler) *apitest.Pipes {
	p := apitest.NewPipes()
	server := New(opt, h)
	go server.ServeTLS(p, k.Server.Config())
	t.Cleanup(func() { server.Close() })
	return p
}

// A certificate is renewed, broken and mended while clients go on. None of their requests fails, and no connection ends.
func TestCertificatesChangeUnderRequests(t *testing.T) {
	w, k := newSite(), apitest.NewKeys(t)
	w.put("/kv/b/k", "v")
	l := apitest.Listen(t)
	server := New(Options{}, w)
	served := make(chan error, 1)
	go func() { served <- server.ServeTLS(l, k.Server.Config()) }()
	dial := func() (net.Conn, error) { return net.Dial("tcp", l.Addr().String()) }

	var clients sync.WaitGroup
	stop := make(chan struct{})
	var answers [3]atomic.Int64
	for _, version := range []int{1, 2} {
		c := k.Caller(version, dial)
		clients.Go(func() {
			for {
				select {
				case <-stop:
					if version == 2 && c.Dials.Load() != 1 { // an HTTP/1 client may take another one when the machine is busy
						t.Errorf("HTTP/2 took %d connections", c.Dials.Load())
					}
					return
				default:
				}
				if got, err := c.Text("/kv/b/k"); err != nil || !strings.HasPrefix(got, fmt.Sprintf("HTTP/%d", version)) || !strings.HasSuffix(got, " 200 v") {
					t.Errorf("HTTP/%d: %q, %v", version, got, err)
					return
				}
				answers[version].Add(1)
			}
		})
	}
	serial := func() string {
		t.Helper()
		c, err := tls.Dial("tcp", l.Addr().String(), k.Client)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		return c.ConnectionState().PeerCertificates[0].SerialNumber.String()
	}
	held, err := tls.Dial("tcp", l.Addr().String(), k.Client)
	if err != nil {
		t.Fatal(err)
	}
	defer held.Close()
	heldAnswers := bufio.NewReader(held)
	// change has the server look at its files while both clients are at work. Connections outlive that.
	change := func(what string, write func(), wantNew bool) {
		t.Helper()
		before := serial()
		write()
		k.Server.Look()
		from := [3]int64{1: answers[1].Load(), 2: answers[2].Load()}
		for deadline := time.Now().Add(time.Minute); answers[1].Load() < from[1]+20 || answers[2].Load() < from[2]+20; {
			if t.Failed() || time.Now().After(deadline) {
				t.Fatalf("%s: the clients do not go on", what)
			}
			<-time.After(time.Millisecond)
		}
		if (serial() != before) != wantNew {
			t.Errorf("%s: a new certificate: %v, want %v", what, !wantNew, wantNew)
		}
		fmt.Fprint(held, "GET /kv/b/k HTTP/1.1\r\nHost: localhost\r\n\r\n")
		res, err := http.ReadResponse(heldAnswers, nil)
		if err != nil {
			t.Fatalf("%s: a connection from before: %v", what, err)
		}
		if _, err := io.Copy(io.Discard, res.Body); err != nil || res.StatusCode != 200 {
			t.Errorf("%s: a connection from before: %s, %v", what, res.Status, err)
		}
	}
	change("renewed", k.Renew, true)
	change("broken", func() {
		if err := os.WriteFile(k.File("node.crt"), []byte("nonsense"), 0o600); err != nil {
			t.Fatal(err)
		}
	}, false)
	change("mended", k.Renew, true)
	close(stop)
	clients.Wait()
	if err := server.Shutdown(t.Context()); err != nil {
		t.Error(err)
	}
	if err := <-served; !errors.Is(err, http.ErrServerClosed) {
		t.Error(err)
	}
}

// A handler finds who a client is by its certificate; without one it is nobody.
func TestClientCertificateReachesTheHandler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := apitest.NewKeys(t)
		l := securePipes(t, k, Options{}, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			for _, chain := range r.TLS.VerifiedChains {
				fmt.Fprint(w, chain[0].Subject.CommonName)
			}
		}))
		if err := k.Authority.Client("ada"); err != nil {
			t.Fatal(err)
		}
		ada, err := tls.LoadX509KeyPair(k.File("ada.crt"), k.File("ada.key"))
		if err != nil {
			t.Fatal(err)
		}
		for version, proto := range map[int]string{1: "HTTP/1.1", 2: "HTTP/2.0"} {
			k.Client.Certificates = nil
			if got, err := k.Caller(version, l.Connect).Text("/"); got != proto+" 200 " || err != nil {
				t.Errorf("nobody: %q, %v", got, err)
			}
			k.Client.Certificates = []tls.Certificate{ada}
			if got, err := k.Caller(version, l.Connect).Text("/"); got != proto+" 200 ada" || err != nil {
				t.Errorf("ada: %q, %v", got, err)
			}
		}
	})
}

// A connection may live longer than the client's certificate.
func TestExpiredClientCertificatesNameNobody(t *testing.T) {
	for left, want := range map[time.Duration]int{time.Hour: 1, -time.Second: 0} {
		state := &tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{{{NotAfter: time.Now().Add(left)}}}}
		r := httptest.NewRequest("GET", "/", nil)
		r.TLS = state
		seen := -1
		New(Options{}, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { seen = len(r.TLS.VerifiedChains) })).
			Handler.ServeHTTP(httptest.NewRecorder(), r)
		if seen != want || len(state.VerifiedChains) != 1 {
			t.Errorf("%s left: the handler saw %d certificates, want %d; the connection has %d", left, seen, want, len(state.VerifiedChains))
		}
	}
}

func TestSlowHandshakesEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := apitest.NewKeys(t)
		l := securePipes(t, k, Options{}, http.NotFoundHandler())
		silent, begun, deaf := l.Dial(), l.Dial(), l.Dial()
		apitest.Send(t, begun, "\x16\x03\x01")
		hello := make(chan []byte, 1)
		near, far := net.Pipe()
		go func() { _ = tls.Client(near, k.Client).Handshake() }()
		go func() {
			b := make([]byte, 16<<10)
			n, _ := far.Read(b)
			hello <- b[:n]
			far.Close()
		}()
		if _, err := io.Copy(deaf, bytes.NewReader(<-hello)); err != nil { // and reads nothing of the answer
			t.Fatal(err)
		}
		time.Sleep(9 * time.Second)
		synctest.Wait()
		if !open(silent) || !open(begun) {
			t.Error("a handshake has less than 10 s")
		}
		time.Sleep(2 * time.Second)
		synctest.Wait()
		for name, c := range map[string]net.Conn{"silent": silent, "begun": begun, "deaf": deaf} {
			if open(c) {
				t.Errorf("%s: still open after 11 s", name)
			}
		}
	})
}

func TestIdleConnectionsOverTLS(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, k := newSite(), apitest.NewKeys(t)
		l := securePipes(t, k, Options{MaxConns: 3}, w)
		ask := func(c *apitest.Caller, dials int64) {
			t.Helper()
			if got, err := c.Text("/livez"); err != nil || !strings.HasSuffix(got, " 200 ok\n") || c.Dials.Load() != dials {
				t.Errorf("%q, %v, after %d connections, want %d", got, err, c.Dials.Load(), dials)
			}
		}
		first, second, third := k.Caller(1, l.Connect), k.Caller(2, l.Connect), k.Caller(2, l.Connect)
		for _, c := range []*apitest.Caller{first, second, third} {
			ask(c, 1)
			time.Sleep(time.Second)
		}
		ask(first, 1)
		time.Sleep(time.Second)
		ask(k.Caller(2, l.Connect), 1) // takes the place of the one that has been idle for longest
		time.Sleep(time.Second)
		ask(first, 1)
		ask(third, 1)
		ask(second, 2)
		time.Sleep(2*time.Minute + time.Second)
		synctest.Wait()
		ask(first, 2)
		ask(third, 2)
	})
}

// A client of HTTP/2 that takes nothing of one answer holds neither its place among the requests nor the other answers.
func TestAnswersThatAreNotTaken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, k := newSite(), apitest.NewKeys(t)
		w.put("/kv/b/big", strings.Repeat("x", 1<<20))
		w.put("/kv/b/small", "v")
		c := k.Caller(2, securePipes(t, k, Options{}, w).Connect)
		stuck, err := c.Get("https://localhost/kv/b/big")
		if err != nil {
			t.Fatal(err)
		}
		defer stuck.Body.Close()
		time.Sleep(time.Minute)
		synctest.Wait()
		if n := w.inFlight.Load(); n != 1 {
			t.Errorf("%d requests in flight, want the one that is stuck", n)
		}
		if got, err := c.Text("/kv/b/small"); got != "HTTP/2.0 200 v" || err != nil || c.Dials.Load() != 1 {
			t.Errorf("beside it: %q, %v, %d connections", got, err, c.Dials.Load())
		}
		time.Sleep(2 * time.Minute)
		synctest.Wait()
		if n := w.inFlight.Load(); n != 0 {
			t.Errorf("%d requests in flight for ever", n)
		}
		if n, err := io.Copy(io.Discard, stuck.Body); err == nil {
			t.Errorf("%d bytes passed for a whole answer", n)
		}
	})
}

// A slow client of HTTP/2 gets its whole answer.
func TestSlowReadersOfHTTP2(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, k := newSite(), apitest.NewKeys(t)
		w.put("/kv/b/big", strings.Repeat("x", 1<<20))
		res, err := k.Caller(2, securePipes(t, k, Options{}, w).Connect).Get("https://localhost/kv/b/big")
		if err != nil {
			t.Fatal(err)
		}
		defer res.Body.Close()
		if n, err := io.Copy(io.Discard, &sips{res.Body, 64 << 10, time.Minute}); n != 1<<20 || err != nil {
			t.Errorf("%d bytes, %v", n, err)
		}
	})
}

// The unread bodies of requests that wait for their turn leave room on the connection for the body of the admitted one.
func TestWaitingBodiesOfHTTP2StarveNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, k := newSite(), apitest.NewKeys(t)
		c := k.Caller(2, securePipes(t, k, Options{}, w).Connect)
		if _, err := c.Text("/livez"); err != nil { // all requests share this connection
			t.Fatal(err)
		}
		turn := make(chan struct{}, 1)
		w.before = func() { turn <- struct{}{} }
		w.after = func() { <-turn }
		value := strings.Repeat("x", 200_000)
		var puts sync.WaitGroup
		for range maxStreams {
			puts.Go(func() {
				res, err := c.Post("https://localhost/kv/b", "text/plain", strings.NewReader(value))
				if err != nil {
					t.Error(err)
					return
				}
				if res.Body.Close(); res.StatusCode != http.StatusCreated {
					t.Errorf("status %d", res.StatusCode)
				}
			})
		}
		puts.Wait()
	})
}
