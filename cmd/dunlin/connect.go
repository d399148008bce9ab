package main

import (
	"context"
	"errors"
	"net"
	"net/url"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dunlindb/dunlin/client"
)

const (
	probeTimeout = 2 * time.Second
	usualTries   = 5 // the default of package client
)

// nodes are the flags of a command that talks to a cluster.
type nodes struct {
	URL   []string `name:"url" env:"DUNLIN_URL" placeholder:"URL" help:"Base URLs of nodes, e.g. http://127.0.0.1:8001. Without it a node is looked for on this machine, ports 8001, 8000, 8002, 8003."`
	CA    string   `name:"ca" env:"DUNLIN_CA" placeholder:"FILE" help:"Certificate authority of the nodes, in PEM, for https URLs. Default: those that this machine trusts."`
	Token string   `name:"token" env:"DUNLIN_TOKEN" help:"Token of a user, where nodes need one. Prefer the variable to the flag, which everyone on this machine can read."`

	TokenFile  string `name:"token-file" env:"DUNLIN_TOKEN_FILE" placeholder:"FILE" help:"File with the token."`
	ClientCert string `name:"client-cert" env:"DUNLIN_CLIENT_CERT" placeholder:"FILE" help:"Certificate of a user, in PEM, in place of a token."`
	ClientKey  string `name:"client-key" env:"DUNLIN_CLIENT_KEY" placeholder:"FILE" help:"Private key of that certificate. Default: in the same file."`
}

// connect returns a client of the URLs given, or of the nodes on this machine. It stays with one node for as long as that serves.
func (n nodes) connect(ctx context.Context, opt client.Options) (_ *client.Client, err error) {
	urls := n.URL
	if len(urls) == 0 {
		if urls, err = n.localURLs(ctx); err != nil {
			return nil, err
		}
	}
	if len(urls) > 1 && opt.Tries < usualTries { // few tries are meant to spare a wait for a single node that is down
		opt.Tries = usualTries
	}
	opt.UserAgent, opt.Sticky = "dunlin-cli", true
	return n.client(urls, opt)
}

// client returns a client with the authority and the credentials that were given.
func (n nodes) client(urls []string, opt client.Options) (*client.Client, error) {
	trust, err := n.trust()
	if err != nil {
		return nil, err
	}
	opt.TLS, opt.Token = trust, n.Token
	if n.Token == "" {
		opt.HTTPClient = operatorClient(opt.HTTPClient, trust)
	}
	return client.New(urls, opt)
}

// member returns a client of the address that a member tells others.
func (n nodes) member(address string, opt client.Options) (*client.Client, error) {
	if !n.mayTell(address) {
		n.Token = ""
	}
	opt.UserAgent = "dunlin-cli"
	return n.client([]string{address}, opt)
}

// mayTell reports whether the token may go to an address that the user has not
// named: nobody else must be able to read it on the way.
func (n nodes) mayTell(address string) bool {
	u, err := url.Parse(address)
	if err != nil {
		return false
	}
	return n.Token == "" || private(u)
}

// answersAt tells whether anything speaks HTTP at u, ready or not.
func (n nodes) answersAt(ctx context.Context, u string) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	c, err := n.member(u, client.Options{})
	if err != nil {
		return false
	}
	defer c.Close()
	err = c.Ready(ctx)
	_, answered := errors.AsType[*client.Problem](err)
	return err == nil || answered
}

// isDial reports whether a connection could not be made.
func isDial(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "dial"
}

// columns tells whether w is a terminal, and its width; 0: it is one that does not know.
func columns(w any) (n int, is bool) {
	f, ok := w.(*os.File)
	if !ok {
		return 0, false
	}
	size, err := unix.IoctlGetWinsize(int(f.Fd()), unix.TIOCGWINSZ)
	if err != nil {
		return 0, false
	}
	return int(size.Col), true
}
