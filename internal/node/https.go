package node

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/dunlindb/dunlin/internal/certs"
	"github.com/dunlindb/dunlin/internal/config"
)

// secured is the listener for clients over TLS, with its certificate. Both are nil if the settings have no --https.
type secured struct {
	listener net.Listener
	certs    *certs.Server
}

func (n *Node) listenTLS(ctx context.Context) (err error) {
	n.registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "dunlin_tls_expires_seconds", Help: "Time until the certificate for clients expires; +Inf without --https.",
	}, n.certificateLeft))
	if n.cfg.HTTPS == "" {
		return nil
	}
	files := certs.Files{Cert: n.cfg.TLSCert, Key: n.cfg.TLSKey, ClientCA: n.cfg.TLSClientCA}
	if n.secured.certs, err = certs.NewServer(files, n.log); err != nil {
		return config.Problem(settingOf(files, err), config.AboutAccess(err))
	}
	if n.secured.listener, err = listenForClients(ctx, n.cfg.HTTPS); err != nil {
		return listenProblem("https", n.cfg.HTTPS, fmt.Errorf("cannot listen on %s: %w", n.cfg.HTTPS, err))
	}
	n.onStop(func() { _ = n.secured.listener.Close() })
	return nil
}

// settingOf returns the flag of the file that an error is about.
func settingOf(files certs.Files, err error) string {
	e, ok := errors.AsType[*certs.FileError](err)
	switch {
	case !ok || e.Path == files.Cert:
		return "tls-cert"
	case e.Path == files.Key:
		return "tls-key"
	}
	return "tls-client-ca"
}

func (n *Node) certificateLeft() float64 {
	if n.secured.certs == nil {
		return math.Inf(1)
	}
	return time.Until(n.secured.certs.Expires()).Seconds()
}

// serveTLS answers clients until the listener is closed.
func (n *Node) serveTLS() error {
	life, end := context.WithCancel(context.Background())
	watched := make(chan struct{})
	go func() {
		defer close(watched)
		n.secured.certs.Watch(life)
	}()
	defer func() {
		end()
		<-watched
	}()
	return n.http.ServeTLS(n.secured.listener, n.secured.certs.Config())
}

// addressForClients is what this node tells others: the address of plain HTTP, unless that is only for programs on this machine.
func (n *Node) addressForClients(host string, ip net.IP) string {
	if n.secured.listener != nil && onLoopback(n.listener) && !ip.IsLoopback() {
		return "https://" + withPort(host, n.secured.listener.Addr())
	}
	return withPort(host, n.listener.Addr())
}

func onLoopback(l net.Listener) bool {
	a, ok := l.Addr().(*net.TCPAddr)
	return ok && a.IP.IsLoopback()
}
