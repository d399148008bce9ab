package api

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/internal/certs"
)

// keys are the files of a cluster, as dunlin cert makes them, and what a client has of them.
type keys struct {
	t         testing.TB
	dir       string
	authority *certs.Authority
	server    *certs.Server
	client    *tls.Config // trusts the authority
}

func newKeys(t testing.TB) *keys {
	t.Helper()
	k := &keys{t: t, dir: t.TempDir()}
	var err error
	if k.authority, err = certs.OpenAuthority(k.dir); err != nil {
		t.Fatal(err)
	}
	k.renew()
	// Where clients may have certificates, the server writes nothing after the handshake, which a pipe without a buffer needs.
	k.server, err = certs.NewServer(certs.Files{Cert: k.file("node.crt"), Key: k.file("node.key"), ClientCA: k.file("ca.crt")}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	ca, err := os.ReadFile(k.file("ca.crt"))
	if err != nil {
		t.Fatal(err)
	}
	k.client = &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "localhost"}
	k.client.RootCAs.AppendCertsFromPEM(ca)
	return k
}

func (k *keys) file(name string) string { return filepath.Join(k.dir, name) }

func (k *keys) renew() {
	k.t.Helper()
	if err := k.authority.Node([]string{"localhost"}); err != nil {
		k.t.Fatal(err)
	}
}

// caller is a client that counts its connections.
type caller struct {
	*http.Client
	dials atomic.Int64
}

// caller returns a client that reaches only this server, by HTTP/2 or HTTP/1.1.
func (k *keys) caller(version int, dial func() (net.Conn, error)) *caller {
	c := &caller{}
	protocols := new(http.Protocols)
	protocols.SetHTTP1(version == 1)
	protocols.SetHTTP2(version == 2)
	transport := &http.Transport{
		TLSClientConfig: k.client.Clone(), Protocols: protocols, HTTP2: &http.HTTP2Config{MaxReceiveBufferPerStream: 64 << 10},
		DialContext: func(context.Context, string, string) (net.Conn, error) {
			c.dials.Add(1)
			return dial()
		},
	}
	c.Client = &http.Client{Transport: transport}
	k.t.Cleanup(transport.CloseIdleConnections)
	return c
}

// get returns the status and the body.
func (c *caller) get(path string) (string, error) {
	res, err := c.Get("https://localhost" + path)
	if err != nil {
		return "", err
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	return fmt.Sprintf("%s %d %s", res.Proto, res.StatusCode, body), err
}

// securePipes serves the handler over TLS in memory, until the test ends.
func securePipes(t *testing.T, k *keys, opt Options, h http.Handler) *pipes {
	p := &pipes{make(chan net.Conn), make(chan struct{})}
	server := NewServer(opt, h)
	go server.ServeTLS(p, k.server.Config())
	t.Cleanup(func() { server.Close() })
	return p
}

func (p *pipes) connect() (net.Conn, error) { return p.dial(), nil }

// A certificate is renewed, broken and mended while clients go on. None of their requests fails, and no connection ends.
func TestCertificatesChangeUnderRequests(t *testing.T) {
	w, k := newWorld(t, Options{}), newKeys(t)
	w.put("/kv/b/k", "v")
	l := listenHere(t)
	server := NewServer(Options{}, w.handler)
	served := make(chan error, 1)
	go func() { served <- server.ServeTLS(l, k.server.Config()) }()
	dial := func() (net.Conn, error) { return net.Dial("tcp", l.Addr().String()) }

	var clients sync.WaitGroup
	stop := make(chan struct{})
	var answers [3]atomic.Int64
	for _, version := range []int{1, 2} {
		c := k.caller(version, dial)
		clients.Go(func() {
			for {
				select {
				case <-stop:
					if version == 2 && c.dials.Load() != 1 { // an HTTP/1 client may take another one when the machine is busy
						t.Errorf("HTTP/2 took %d connections", c.dials.Load())
					}
					return
				default:
				}
				if got, err := c.get("/kv/b/k"); err != nil || !strings.HasPrefix(got, fmt.Sprintf("HTTP/%d", version)) || !strings.HasSuffix(got, " 200 v") {
					t.Errorf("HTTP/%d: %q, %v", version, got, err)
					return
				}
				answers[version].Add(1)
			}
		})
	}
	serial := func() string {
		t.Helper()
		c, err := tls.Dial("tcp", l.Addr().String(), k.client)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		return c.ConnectionState().PeerCertificates[0].SerialNumber.String()
	}
	held, err := tls.Dial("tcp", l.Addr().String(), k.client)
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
		k.server.Look()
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
	change("renewed", k.renew, true)
	change("broken", func() {
		if err := os.WriteFile(k.file("node.crt"), []byte("nonsense"), 0o600); err != nil {
			t.Fatal(err)
		}
	}, false)
	change("mended", k.renew, true)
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
		k := newKeys(t)
		l := securePipes(t, k, Options{}, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			for _, chain := range r.TLS.VerifiedChains {
				fmt.Fprint(w, chain[0].Subject.CommonName)
			}
		}))
		if err := k.authority.Client("ada"); err != nil {
			t.Fatal(err)
		}
		ada, err := tls.LoadX509KeyPair(k.file("ada.crt"), k.file("ada.key"))
		if err != nil {
			t.Fatal(err)
		}
		for version, proto := range map[int]string{1: "HTTP/1.1", 2: "HTTP/2.0"} {
			k.client.Certificates = nil
			if got, err := k.caller(version, l.connect).get("/"); got != proto+" 200 " || err != nil {
				t.Errorf("nobody: %q, %v", got, err)
			}
			k.client.Certificates = []tls.Certificate{ada}
			if got, err := k.caller(version, l.connect).get("/"); got != proto+" 200 ada" || err != nil {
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
		NewServer(Options{}, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { seen = len(r.TLS.VerifiedChains) })).
			Handler.ServeHTTP(httptest.NewRecorder(), r)
		if seen != want || len(state.VerifiedChains) != 1 {
			t.Errorf("%s left: the handler saw %d certificates, want %d; the connection has %d", left, seen, want, len(state.VerifiedChains))
		}
	}
}

func TestSlowHandshakesEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newKeys(t)
		l := securePipes(t, k, Options{}, http.NotFoundHandler())
		silent, begun, deaf := l.dial(), l.dial(), l.dial()
		send1(t, begun, "\x16\x03\x01")
		hello := make(chan []byte, 1)
		near, far := net.Pipe()
		go func() { _ = tls.Client(near, k.client).Handshake() }()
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
		w, k := newWorld(t, Options{}), newKeys(t)
		l := securePipes(t, k, Options{MaxConns: 3}, w.handler)
		ask := func(c *caller, dials int64) {
			t.Helper()
			if got, err := c.get("/livez"); err != nil || !strings.HasSuffix(got, " 200 ok\n") || c.dials.Load() != dials {
				t.Errorf("%q, %v, after %d connections, want %d", got, err, c.dials.Load(), dials)
			}
		}
		first, second, third := k.caller(1, l.connect), k.caller(2, l.connect), k.caller(2, l.connect)
		for _, c := range []*caller{first, second, third} {
			ask(c, 1)
			time.Sleep(time.Second)
		}
		ask(first, 1)
		time.Sleep(time.Second)
		ask(k.caller(2, l.connect), 1) // takes the place of the one that has been idle for longest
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
		w, k := newWorld(t, Options{}), newKeys(t)
		w.put("/kv/b/big", strings.Repeat("x", 1<<20))
		w.put("/kv/b/small", "v")
		c := k.caller(2, securePipes(t, k, Options{}, w.handler).connect)
		stuck, err := c.Get("https://localhost/kv/b/big")
		if err != nil {
			t.Fatal(err)
		}
		defer stuck.Body.Close()
		time.Sleep(time.Minute)
		synctest.Wait()
		if n := w.flight(); n != 1 {
			t.Errorf("%d requests in flight, want the one that is stuck", n)
		}
		if got, err := c.get("/kv/b/small"); got != "HTTP/2.0 200 v" || err != nil || c.dials.Load() != 1 {
			t.Errorf("beside it: %q, %v, %d connections", got, err, c.dials.Load())
		}
		time.Sleep(2 * time.Minute)
		synctest.Wait()
		if n := w.flight(); n != 0 {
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
		w, k := newWorld(t, Options{}), newKeys(t)
		w.put("/kv/b/big", strings.Repeat("x", 1<<20))
		res, err := k.caller(2, securePipes(t, k, Options{}, w.handler).connect).Get("https://localhost/kv/b/big")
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
		w, k := newWorld(t, Options{MaxInFlight: 1}), newKeys(t)
		c := k.caller(2, securePipes(t, k, Options{}, w.handler).connect)
		if _, err := c.get("/livez"); err != nil { // all requests share this connection
			t.Fatal(err)
		}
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
