package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"

	"github.com/dunlindb/dunlin/internal/certs"
	"github.com/dunlindb/dunlin/internal/dev/fleet"
)

// dunlinHTTPS is dunlin with clients over TLS.
func dunlinHTTPS(ctx context.Context, s settings) (*server, error) {
	out, err := dunlin(ctx, s)
	if err != nil {
		return nil, err
	}
	keys := filepath.Join(s.data, "keys")
	authority, err := certs.OpenAuthority(keys)
	if err == nil {
		err = authority.Node([]string{"127.0.0.1"})
	}
	if err != nil {
		return nil, err
	}
	ca, err := os.ReadFile(filepath.Join(keys, "ca.crt"))
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(ca) {
		return nil, errors.New("the authority has no certificate")
	}
	ports, err := fleet.FreePorts("127.0.0.1", nodes)
	if err != nil {
		return nil, err
	}
	target := out.target
	target.URLs, target.TLS = nil, &tls.Config{RootCAs: roots}
	for _, port := range ports {
		target.URLs = append(target.URLs, &url.URL{Scheme: "https", Host: fmt.Sprintf("127.0.0.1:%d", port)})
	}
	one := target
	one.Read = url.Values{"r": {"1"}}
	out.loads = loadsOf(s, target.Dialer(), target.Dialer(), one.Dialer())
	out.set(func(node int) []string {
		return []string{"DUNLIN_HTTPS=" + target.URLs[node].Host, "DUNLIN_TLS_CERT=" + filepath.Join(keys, "node.crt"), "DUNLIN_TLS_KEY=" + filepath.Join(keys, "node.key")}
	})
	return out, nil
}

// dunlinSecret is dunlin with nodes that encrypt what they send each other.
func dunlinSecret(ctx context.Context, s settings) (*server, error) {
	out, err := dunlin(ctx, s)
	if err != nil {
		return nil, err
	}
	out.set(func(int) []string { return []string{"DUNLIN_SECRET=a secret of sixteen characters"} })
	return out, nil
}
