package node

import (
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/internal/certs"
	"github.com/dunlindb/dunlin/internal/config"
	"github.com/dunlindb/dunlin/internal/dev/fleet"
)

// secure gives a node HTTPS, with files as dunlin cert makes them in dir.
func secure(t *testing.T, c config.Config, dir string) config.Config {
	t.Helper()
	a, err := certs.OpenAuthority(dir)
	if err == nil {
		err = a.Node([]string{"127.0.0.1", "localhost"})
	}
	if err != nil {
		t.Fatal(err)
	}
	ports, err := fleet.FreePorts("127.0.0.1", 1)
	if err != nil {
		t.Fatal(err)
	}
	c.HTTPS = (&net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: ports[0]}).String()
	c.TLSCert, c.TLSKey = filepath.Join(dir, "node.crt"), filepath.Join(dir, "node.key")
	return c
}

func TestNodeServesHTTPSBesideHTTP(t *testing.T) {
	dir := t.TempDir()
	c := secure(t, settings(t, 1)[0], dir)
	n := start(t, c)
	ready(t, n)
	ca, err := os.ReadFile(filepath.Join(dir, "ca.crt"))
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	client := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, ForceAttemptHTTP2: true}}
	res, err := client.Get("https://" + c.HTTPS + "/readyz")
	if err != nil || res.StatusCode != 200 || res.ProtoMajor != 2 {
		t.Fatalf("%+v, %v", res, err)
	}
	res.Body.Close()
	if left := n.certificateLeft() / 86400; left < 824 || left > 825 {
		t.Errorf("the certificate expires in %.1f days", left)
	}
	// The connection is still open: the node must not wait for the client to close it.
	if err := n.Stop(); err != nil {
		t.Error(err)
	}
	if c, err := net.Dial("tcp", c.HTTPS); err == nil {
		c.Close()
		t.Error("a stopped node listens")
	}
}

func TestCertificatesThatCannotBeServed(t *testing.T) {
	dir := t.TempDir()
	c := secure(t, settings(t, 1)[0], dir)
	c.TLSKey = filepath.Join(dir, "ca.key")
	_, err := Start(t.Context(), c, slog.New(slog.DiscardHandler), Deps{})
	if err == nil || !strings.Contains(err.Error(), "--tls-key (DUNLIN_TLS_KEY)") || !strings.Contains(err.Error(), "ca.key is not the key of") {
		t.Errorf("%v", err)
	}
}

// Others are told an address that they can reach, by TLS where plain HTTP is only for this machine.
func TestAddressForClients(t *testing.T) {
	at := func(ip net.IP, port int) net.Listener { return addressed{addr: &net.TCPAddr{IP: ip, Port: port}} }
	local, all, far := net.IPv4(127, 0, 0, 1), net.IPv6unspecified, net.IPv4(10, 0, 0, 1)
	for want, c := range map[string]struct {
		http, https net.Listener
		ip          net.IP
	}{
		"n1:8000":         {at(all, 8000), nil, far},
		"n1:8001":         {at(local, 8001), nil, far},
		"n1:8002":         {at(all, 8002), at(all, 8443), far},
		"n1:8003":         {at(local, 8003), at(local, 8443), local},
		"https://n1:8443": {at(local, 8000), at(all, 8443), far},
	} {
		n := &Node{listener: c.http, secured: secured{listener: c.https}}
		if got := n.addressForClients("n1", c.ip); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
}

type addressed struct {
	net.Listener
	addr net.Addr
}

func (a addressed) Addr() net.Addr { return a.addr }
