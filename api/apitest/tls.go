package apitest

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/dunlindb/dunlin/internal/certs"
)

// Keys are the files of a cluster, as dunlin cert makes them, and what a client has of them.
type Keys struct {
	t         testing.TB
	dir       string
	Authority *certs.Authority
	Server    *certs.Server
	Client    *tls.Config // trusts the authority
}

// NewKeys makes an authority, and a certificate for localhost.
func NewKeys(t testing.TB) *Keys {
	t.Helper()
	k := &Keys{t: t, dir: t.TempDir()}
	var err error
	if k.Authority, err = certs.OpenAuthority(k.dir); err != nil {
		t.Fatal(err)
	}
	k.Renew()
	// Where clients may have certificates, the server writes nothing after the handshake, which a pipe without a buffer needs.
	k.Server, err = certs.NewServer(certs.Files{Cert: k.File("node.crt"), Key: k.File("node.key"), ClientCA: k.File("ca.crt")}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	ca, err := os.ReadFile(k.File("ca.crt"))
	if err != nil {
		t.Fatal(err)
	}
	k.Client = &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "localhost"}
	k.Client.RootCAs.AppendCertsFromPEM(ca)
	return k
}

// File returns the path of a file.
func (k *Keys) File(name string) string { return filepath.Join(k.dir, name) }

// Renew replaces the certificate of the node.
func (k *Keys) Renew() {
	k.t.Helper()
	if err := k.Authority.Node([]string{"localhost"}); err != nil {
		k.t.Fatal(err)
	}
}

// Caller is a client that counts its connections.
type Caller struct {
	*http.Client
	Dials atomic.Int64
}

// Caller returns a client that reaches only this server, by HTTP/2 or HTTP/1.1.
func (k *Keys) Caller(version int, dial func() (net.Conn, error)) *Caller {
	c := &Caller{}
	protocols := new(http.Protocols)
	protocols.SetHTTP1(version == 1)
	protocols.SetHTTP2(version == 2)
	transport := &http.Transport{
		TLSClientConfig: k.Client.Clone(), Protocols: protocols, HTTP2: &http.HTTP2Config{MaxReceiveBufferPerStream: 64 << 10},
		DialContext: func(context.Context, string, string) (net.Conn, error) {
			c.Dials.Add(1)
			return dial()
		},
	}
	c.Client = &http.Client{Transport: transport}
	k.t.Cleanup(transport.CloseIdleConnections)
	return c
}

// Text returns the status and the body.
func (c *Caller) Text(path string) (string, error) {
	res, err := c.Get("https://localhost" + path)
	if err != nil {
		return "", err
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	return fmt.Sprintf("%s %d %s", res.Proto, res.StatusCode, body), err
}
