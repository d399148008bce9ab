package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"github.com/dunlindb/dunlin/internal/certs"
)

type certCmd struct {
	Dir     string   `arg:"" help:"Folder for the files. What is there already is kept, but for the certificates of nodes and clients, which are renewed."`
	Hosts   []string `placeholder:"HOST" help:"Names and IP addresses of nodes, as clients write them in URLs. Default: those of the node.crt that is there, else localhost,127.0.0.1."`
	NodeDir string   `placeholder:"DIR" help:"Also copy the files that nodes need to this folder: node.crt, node.key, ca.crt and secret."`
	Client  string   `placeholder:"USER" help:"Make a certificate for this user instead, with which a client needs no token."`
}

// Help is shown below the flags of cert.
func (certCmd) Help() string {
	return `Makes what nodes need for HTTPS and for each other: a certificate authority (ca.crt, ca.key), a certificate that all
nodes may share (node.crt, node.key), and a secret. Clients need ca.crt. Keep ca.key away from nodes and clients.

  dunlin cert keys --hosts n1.example.com,n2.example.com,n3.example.com
  dunlin serve --secret-file keys/secret --https :8443 --tls-cert keys/node.crt --tls-key keys/node.key`
}

// userFiles are names of users that are names of files, too.
var userFiles = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9._-]*$`)

// Run makes the files.
func (c *certCmd) Run(s *streams) error {
	if c.Client != "" && (!userFiles.MatchString(c.Client) || strings.EqualFold(c.Client, "ca") || strings.EqualFold(c.Client, "node")) {
		return fmt.Errorf("--client: %q cannot be the name of its files; use letters, digits, . _ and -, and neither ca nor node", c.Client)
	}
	name, issue := "node", c.node
	if c.Client != "" {
		name, issue = c.Client, c.client
	}
	ca, err := issue(s)
	if err != nil {
		return err
	}
	if warning := ca.Warning(); warning != "" {
		fmt.Fprintln(s.err, "warning: "+warning)
	}
	_, err = fmt.Fprintf(s.out, "%s and %s\n", filepath.Join(c.Dir, name+".crt"), filepath.Join(c.Dir, name+".key"))
	return err
}

func (c *certCmd) client(*streams) (*certs.Authority, error) {
	if c.NodeDir != "" {
		return nil, errors.New("--node-dir is for the certificate of nodes; leave it out with --client")
	}
	ca, err := certs.OpenAuthority(c.Dir)
	if err != nil {
		return nil, err
	}
	return ca, ca.Client(c.Client)
}

// node checks the hosts before it writes a file, because running nodes load a new certificate within seconds.
func (c *certCmd) node(s *streams) (*certs.Authority, error) {
	before, err := certs.NodeHosts(c.Dir)
	hosts := before
	switch {
	case len(c.Hosts) > 0:
		if hosts, err = certs.ParseHosts(c.Hosts); err != nil {
			return nil, fmt.Errorf("--hosts: %w", err)
		}
	case errors.Is(err, os.ErrNotExist), errors.Is(err, syscall.ENOTDIR): // OpenAuthority reports the latter
		hosts = []string{"localhost", "127.0.0.1"}
	case err != nil:
		return nil, fmt.Errorf("give --hosts, because those of the old certificate cannot be kept: %w", err)
	}
	ca, err := certs.OpenAuthority(c.Dir)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(ca.Node(hosts), certs.MakeSecret(filepath.Join(c.Dir, "secret"))); err != nil {
		return nil, err
	}
	fmt.Fprintf(s.err, "hosts: %s\n", strings.Join(hosts, ","))
	if dropped := slices.DeleteFunc(slices.Clone(before), func(h string) bool { return slices.Contains(hosts, h) }); len(dropped) > 0 {
		fmt.Fprintf(s.err, "warning: the old certificate also had %s; to keep them, add them to --hosts\n", strings.Join(dropped, ","))
	}
	if c.NodeDir != "" {
		if err := ca.CopyForNodes(c.NodeDir); err != nil {
			return nil, fmt.Errorf("--node-dir: %w", err)
		}
	}
	return ca, nil
}
