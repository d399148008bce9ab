package certs

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// made returns a directory with an authority and a node's certificate.
func made(t *testing.T) (dir string, a *Authority) {
	t.Helper()
	dir = filepath.Join(t.TempDir(), "keys")
	a, err := OpenAuthority(dir)
	if err == nil {
		err = a.Node([]string{"n1", "127.0.0.1"})
	}
	if err != nil {
		t.Fatal(err)
	}
	return dir, a
}

func read(t *testing.T, dir, name string) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(dir, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

func write(t *testing.T, dir, name, text string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func roots(t *testing.T, dir string) *x509.CertPool {
	t.Helper()
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM([]byte(read(t, dir, "ca.crt"))) {
		t.Fatal("ca.crt has no certificate")
	}
	return pool
}

// shake does a handshake, and returns what the client saw. An error is of the client or of the server.
func shake(t *testing.T, s *Server, c *tls.Config) (seen tls.ConnectionState, err error) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	served := make(chan error, 1)
	go func() {
		conn, err := l.Accept()
		if err == nil {
			err = tls.Server(conn, s.Config()).Handshake()
			conn.Close()
		}
		served <- err
	}()
	near, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer near.Close()
	conn := tls.Client(near, c)
	err = conn.Handshake()
	return conn.ConnectionState(), errors.Join(err, <-served)
}

func TestTheAuthorityStays(t *testing.T) {
	dir, _ := made(t)
	if err := MakeSecret(filepath.Join(dir, "secret")); err != nil {
		t.Fatal(err)
	}
	kept := []string{"ca.crt", "ca.key", "node.key", "secret"}
	before := map[string]string{}
	for _, name := range append(kept, "node.crt") {
		before[name] = read(t, dir, name)
	}
	again, err := OpenAuthority(dir)
	if err == nil {
		err = errors.Join(again.Node([]string{"n2"}), MakeSecret(filepath.Join(dir, "secret")))
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range kept {
		if read(t, dir, name) != before[name] {
			t.Errorf("%s was replaced", name)
		}
	}
	if read(t, dir, "node.crt") == before["node.crt"] {
		t.Error("node.crt was not renewed")
	}
	for name, secret := range map[string]bool{"ca.key": true, "node.key": true, "secret": true, "ca.crt": false, "node.crt": false} {
		info, err := os.Stat(filepath.Join(dir, name))
		if err != nil || info.Mode().Perm()&0o077 == 0 != secret {
			t.Errorf("%s: mode %v, %v", name, info.Mode(), err)
		}
	}
}

func TestAuthorityWithoutItsKey(t *testing.T) {
	dir, _ := made(t)
	key := read(t, dir, "ca.key")
	if err := os.Remove(filepath.Join(dir, "ca.key")); err != nil {
		t.Fatal(err)
	}
	if _, err := OpenAuthority(dir); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("no key: %v", err)
	}
	write(t, dir, "ca.key", read(t, dir, "node.key"))
	if _, err := OpenAuthority(dir); err == nil || !strings.Contains(err.Error(), "is not the key of") {
		t.Errorf("another key: %v", err)
	}
	write(t, dir, "ca.key", "nonsense")
	if _, err := OpenAuthority(dir); err == nil || !strings.Contains(err.Error(), "ca.key has no key") {
		t.Errorf("no key in its file: %v", err)
	}
	write(t, dir, "ca.key", key)
	if _, err := OpenAuthority(dir); err != nil {
		t.Error(err)
	}
}

func TestNodesAreKnownByTheirHosts(t *testing.T) {
	dir, _ := made(t)
	s, err := NewServer(Files{Cert: filepath.Join(dir, "node.crt"), Key: filepath.Join(dir, "node.key")}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	for host, good := range map[string]bool{"n1": true, "127.0.0.1": true, "n2": false, "127.0.0.2": false} {
		if _, err := shake(t, s, &tls.Config{RootCAs: roots(t, dir), ServerName: host}); err == nil != good {
			t.Errorf("%s: %v", host, err)
		}
	}
}

// Only certificates that were made for clients, by the authority of today, name one.
func TestClientsAreKnownByTheirAuthority(t *testing.T) {
	dir, a := made(t)
	strangers, other := made(t)
	for _, err := range []error{a.Client("ada"), other.Client("ada")} {
		if err != nil {
			t.Fatal(err)
		}
	}
	file := func(name string) string { return filepath.Join(dir, name) }
	ca := read(t, dir, "ca.crt")
	write(t, dir, "clients.crt", ca)
	s, err := NewServer(Files{file("node.crt"), file("node.key"), file("clients.crt")}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	trusted := roots(t, dir)
	try := func(dir, name string) error {
		t.Helper()
		c := &tls.Config{RootCAs: trusted, ServerName: "n1", ClientSessionCache: tls.NewLRUClientSessionCache(1)}
		if name != "" {
			pair, err := tls.LoadX509KeyPair(filepath.Join(dir, name+".crt"), filepath.Join(dir, name+".key"))
			if err != nil {
				t.Fatal(err)
			}
			// Sent whatever authorities the server names.
			c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil }
		}
		_, err := shake(t, s, c)
		return err
	}
	for _, c := range []struct {
		dir, name string
		good      bool
	}{{dir, "ada", true}, {dir, "", true}, {dir, "node", false}, {strangers, "ada", false}} {
		if err := try(c.dir, c.name); err == nil != c.good {
			t.Errorf("%q of %s: %v", c.name, c.dir, err)
		}
	}
	write(t, dir, "clients.crt", read(t, strangers, "ca.crt"))
	s.Look()
	if err := try(dir, "ada"); err == nil {
		t.Error("a client of the authority of before is known")
	}
	if err := try(strangers, "ada"); err != nil {
		t.Errorf("a client of the new authority: %v", err)
	}
}

// lines is a log.
type lines struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *lines) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *lines) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

func (l *lines) count() int { return strings.Count(l.String(), "\n") }

func TestChangedFilesAreUsedWhenTheyAreGood(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, a := made(t)
		var log lines
		s, err := NewServer(Files{Cert: filepath.Join(dir, "node.crt"), Key: filepath.Join(dir, "node.key")}, slog.New(slog.NewTextHandler(&log, nil)))
		if err != nil {
			t.Fatal(err)
		}
		go s.Watch(t.Context())
		config := &tls.Config{RootCAs: roots(t, dir), ServerName: "n1"}
		serial := func() string {
			t.Helper()
			seen, err := shake(t, s, config)
			if err != nil {
				t.Fatal(err)
			}
			return seen.PeerCertificates[0].SerialNumber.String()
		}
		first := serial()

		if err := a.Node([]string{"n1"}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(lookEvery)
		synctest.Wait()
		second := serial()
		if second == first || log.count() != 2 {
			t.Errorf("renewed: same certificate %v, log:\n%s", second == first, &log)
		}

		good := read(t, dir, "node.crt")
		for name, bad := range map[string]string{"half a file": good[:len(good)/2], "of another key": read(t, dir, "ca.crt"), "none": ""} {
			before := log.count()
			write(t, dir, "node.crt", bad)
			time.Sleep(5 * lookEvery)
			synctest.Wait()
			if serial() != second || log.count() != before+1 {
				t.Errorf("%s: %d lines of log, want 1:\n%s", name, log.count()-before, &log)
			}
		}
		if err := os.Remove(filepath.Join(dir, "node.crt")); err != nil {
			t.Fatal(err)
		}
		time.Sleep(lookEvery)
		synctest.Wait()
		if serial() != second {
			t.Error("a file that is gone took the certificate away")
		}

		if err := a.Node([]string{"n1"}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(lookEvery)
		synctest.Wait()
		if third := serial(); third == first || third == second {
			t.Error("the mended certificate is not used")
		}
		if left := time.Until(s.Expires()); left < leafLife-time.Hour || left > leafLife {
			t.Errorf("expires in %s", left)
		}
	})
}

func TestFilesThatCannotBeServed(t *testing.T) {
	dir, _ := made(t)
	file := func(name string) string { return filepath.Join(dir, name) }
	for name, c := range map[string]struct {
		files Files
		want  string
	}{
		"no file":                {Files{Cert: file("none"), Key: file("node.key")}, "none: no such file"},
		"another key":            {Files{Cert: file("node.crt"), Key: file("ca.key")}, "ca.key is not the key of"},
		"a key as certificate":   {Files{Cert: file("node.key"), Key: file("node.key")}, "node.key"},
		"a key as the authority": {Files{Cert: file("node.crt"), Key: file("node.key"), ClientCA: file("ca.key")}, "ca.key has no certificate"},
	} {
		if _, err := NewServer(c.files, slog.New(slog.DiscardHandler)); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %s", name, err, c.want)
		}
	}
}
