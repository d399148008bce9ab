package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/catalog/access"
	"github.com/dunlindb/dunlin/internal/config"
)

type tokenCmd struct {
	Operator tokenOperator `cmd:"" help:"Print a credential that has every right for five minutes. It is made of the cluster's secret."`
}

type tokenOperator struct {
	Secret     string `env:"DUNLIN_SECRET" help:"Secret of the cluster. Prefer the variable to the flag, which everyone on this machine can read."`
	SecretFile string `env:"DUNLIN_SECRET_FILE" placeholder:"FILE" help:"File with the secret."`
}

// Run prints the credential.
func (c *tokenOperator) Run(s *streams) error {
	secret, err := secretOf(c.Secret, c.SecretFile)
	if err != nil {
		return err
	}
	if secret == "" {
		return errors.New("there is no secret; give --secret-file (DUNLIN_SECRET_FILE) or DUNLIN_SECRET")
	}
	_, err = fmt.Fprintln(s.out, access.OperatorCredential(secret, time.Now()))
	return err
}

func secretOf(secret, file string) (string, error) {
	if file == "" || secret != "" {
		return secret, nil
	}
	file, err := config.Path(file)
	if err == nil {
		secret, err = config.ReadSecret(file)
	}
	if err != nil {
		return "", config.Problem("secret-file", err)
	}
	return secret, nil
}

// machineSecret returns the cluster's secret as the variables give it, or "".
func machineSecret() (string, error) {
	return secretOf(os.Getenv("DUNLIN_SECRET"), os.Getenv("DUNLIN_SECRET_FILE"))
}

// operatorClient returns a client whose requests carry a credential of the operator once a node asks for one. Nodes that ask for none never
// see it: their cluster may have another secret. It goes on with the transport of a client that is given; nil: there is none. If this machine
// has no secret, operatorClient returns what it was given.
func operatorClient(given *http.Client, trust *tls.Config) *http.Client {
	secret, err := machineSecret()
	if err != nil || secret == "" { // an open node needs none; for another, plain names the error
		return given
	}
	var transport *http.Transport
	if given != nil {
		transport = given.Transport.(*http.Transport)
	} else {
		transport = newTransport(trust)
	}
	return &http.Client{Transport: &operator{next: transport, secret: secret}}
}

// newTransport returns a transport of HTTP/1.1, as package client has. With HTTP/2, probes would wait on the same dead connection as
// the requests.
func newTransport(trust *tls.Config) *http.Transport {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.TLSClientConfig = trust.Clone()
	transport.Protocols = new(http.Protocols)
	transport.Protocols.SetHTTP1(true)
	return transport
}

type operator struct {
	next   *http.Transport
	secret string
	asked  atomic.Bool
}

// RoundTrip implements http.RoundTripper.
func (o *operator) RoundTrip(r *http.Request) (*http.Response, error) {
	if !maySign(r.URL) {
		return o.next.RoundTrip(r)
	}
	if o.asked.Load() {
		return o.next.RoundTrip(o.signed(r))
	}
	resp, err := o.next.RoundTrip(r)
	if err != nil || resp.StatusCode != http.StatusUnauthorized || r.GetBody == nil {
		return resp, err
	}
	body, err := r.GetBody()
	if err != nil {
		return resp, nil
	}
	_, _ = io.Copy(io.Discard, io.LimitReader(resp.Body, 64<<10)) // so that the connection can be used again
	_ = resp.Body.Close()
	o.asked.Store(true)
	again := o.signed(r)
	again.Body = body
	return o.next.RoundTrip(again.WithContext(withoutFirstCopy(r.Context())))
}

// withoutFirstCopy hides the next copy of a request from the client's trace. The client counts copies, and reports a write with two as
// one that may have been stored. A copy that got 401 has stored nothing.
func withoutFirstCopy(ctx context.Context) context.Context {
	trace := httptrace.ContextClientTrace(ctx)
	if trace == nil || trace.GetConn == nil {
		return ctx
	}
	var seen atomic.Bool
	quiet := *trace
	quiet.GetConn = func(address string) {
		if seen.Swap(true) {
			trace.GetConn(address)
		}
	}
	return retraced{ctx, &quiet}
}

// retraced replaces the trace of a context. httptrace.WithClientTrace can only add to it.
type retraced struct {
	context.Context
	trace *httptrace.ClientTrace
}

// Value implements context.Context.
func (c retraced) Value(key any) any {
	v := c.Context.Value(key)
	if _, ok := v.(*httptrace.ClientTrace); ok {
		return c.trace
	}
	return v
}

// CloseIdleConnections has the client close them.
func (o *operator) CloseIdleConnections() { o.next.CloseIdleConnections() }

// signed returns a copy of a request with a fresh credential.
func (o *operator) signed(r *http.Request) *http.Request {
	r = r.Clone(r.Context())
	r.Header.Set("Authorization", "Bearer "+access.OperatorCredential(o.secret, time.Now()))
	return r
}

// private reports whether nobody else can read what is sent to u.
func private(u *url.URL) bool {
	ip := net.ParseIP(u.Hostname())
	return u.Scheme == "https" || ip != nil && ip.IsLoopback()
}

// maySign reports whether a request to u may carry a credential of the operator.
func maySign(u *url.URL) bool { return private(u) || u.Hostname() == "localhost" }

// signFor is how long a credential is used again. A node takes it for longer than the request is under way.
const signFor = time.Minute

// signer returns what makes the header line that signs a request as the operator, for who sends requests without a client of this package. It is
// nil if the nodes at these URLs ask for no credentials, or if operatorClient would not sign.
func (n nodes) signer(ctx context.Context, urls []*url.URL) func() string {
	secret, err := machineSecret()
	if err != nil || secret == "" || n.Token != "" || slices.ContainsFunc(urls, func(u *url.URL) bool { return !maySign(u) }) {
		return nil
	}
	trust, _ := n.trust() // an error was told before
	var endpoints []string
	for _, u := range urls {
		endpoints = append(endpoints, u.String())
	}
	c, err := client.New(endpoints, client.Options{TLS: trust, UserAgent: "dunlin-cli"})
	if err != nil {
		return nil
	}
	defer c.Close()
	var refused *client.Problem
	if _, err := c.Members(ctx); !errors.As(err, &refused) || refused.Status != http.StatusUnauthorized {
		return nil
	}
	var mu sync.Mutex
	var line string
	var made time.Time
	return func() string {
		mu.Lock()
		defer mu.Unlock()
		if now := time.Now(); now.Sub(made) > signFor {
			line, made = "Authorization: Bearer "+access.OperatorCredential(secret, now)+"\r\n", now
		}
		return line
	}
}
