package client

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/dunlindb/dunlin/internal/certs"
)

// A node whose certificate is not trusted gets no request, so even one that must not be repeated goes to the next node.
func TestUntrustedNodesArePassedOver(t *testing.T) {
	node := func() (url string, roots *x509.CertPool, served *atomic.Int64) {
		dir := t.TempDir()
		a, err := certs.OpenAuthority(dir)
		if err == nil {
			err = a.Node([]string{"127.0.0.1"})
		}
		if err != nil {
			t.Fatal(err)
		}
		pair, err := tls.LoadX509KeyPair(filepath.Join(dir, "node.crt"), filepath.Join(dir, "node.key"))
		if err != nil {
			t.Fatal(err)
		}
		ca, err := os.ReadFile(filepath.Join(dir, "ca.crt"))
		if err != nil {
			t.Fatal(err)
		}
		roots, served = x509.NewCertPool(), new(atomic.Int64)
		roots.AppendCertsFromPEM(ca)
		srv := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			if !isProbe(r) {
				served.Add(1)
			}
		}))
		srv.Config.ErrorLog = log.New(io.Discard, "", 0)
		srv.TLS = &tls.Config{Certificates: []tls.Certificate{pair}}
		srv.StartTLS()
		t.Cleanup(srv.Close)
		return srv.URL, roots, served
	}
	stranger, _, misled := node()
	trusted, roots, served := node()
	once := &request{method: http.MethodPost, path: "/batch"}
	for name, c := range map[string]struct {
		urls []string
		good bool
	}{"both": {[]string{stranger, trusted}, true}, "the untrusted alone": {[]string{stranger}, false}} {
		served.Store(0)
		c1, err := New(c.urls, Options{FirstFirst: true, Tries: 2, TLS: &tls.Config{RootCAs: roots}})
		if err != nil {
			t.Fatal(err)
		}
		defer c1.Close()
		_, err = c1.do(t.Context(), once)
		if untrusted := (*tls.CertificateVerificationError)(nil); err == nil != c.good || !c.good && !errors.As(err, &untrusted) {
			t.Errorf("%s: %v", name, err)
		}
		if misled.Load() != 0 || served.Load() == 1 != c.good {
			t.Errorf("%s: the untrusted node got %d requests, the trusted one %d", name, misled.Load(), served.Load())
		}
	}
}
