package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/command/monitoring"
	"github.com/dunlindb/dunlin/internal/config"
)

// membersTimeout is how long monitoring waits for the list of members.
const membersTimeout = 10 * time.Second

type monitoringCmd struct {
	Dir        string   `arg:"" help:"Folder for the files."`
	Nodes      []string `placeholder:"URL" help:"The nodes as Prometheus reaches them, e.g. n1:8000 or https://n1:8443. The command then asks no node. Default: the members of the cluster at --url."`
	WithToken  bool     `help:"Prometheus sends the token in DIR/token. Without --nodes, the command finds out whether it must."`
	Prometheus string   `default:"http://127.0.0.1:9090" placeholder:"URL" help:"Where Grafana reaches Prometheus."`
	Force      bool     `help:"Also replace files that you have changed."`
	nodes      `embed:""`
}

// Help is shown below the flags of monitoring.
func (monitoringCmd) Help() string {
	return `Writes prometheus.yml, the alert rules, and a dashboard with Grafana's provisioning files. Run it again after a change of
members or an upgrade. It keeps each file that you have changed, and writes the new one beside it. It copies the
certificates of --ca, and never your token.

  dunlin monitoring mon
  prometheus --config.file mon/prometheus.yml --web.listen-address 127.0.0.1:9090`
}

// Run writes the files.
func (c *monitoringCmd) Run(ctx context.Context, s *streams) error {
	dir, err := config.Path(c.Dir)
	if err != nil {
		return err
	}
	if dir == "" {
		return errors.New("the name of the folder is empty")
	}
	setup, err := c.setup(ctx, s)
	if err != nil {
		return err
	}
	files, err := setup.Files(dir)
	if err != nil {
		return err
	}
	outcomes, err := monitoring.Write(dir, files, c.Force)
	if err != nil {
		return err
	}
	for i, f := range files {
		path := filepath.Join(dir, f.Name)
		fmt.Fprintf(s.out, "%-9s  %s\n", outcomes[i], path)
		if outcomes[i] == monitoring.Kept {
			fmt.Fprintf(s.err, "warning: %s has your changes; compare it with %[1]s%s, or replace it with --force\n", path, monitoring.NewSuffix)
		}
	}
	if !setup.Token {
		return nil
	}
	token := filepath.Join(dir, "token")
	if info, err := os.Stat(token); err != nil || info.Size() == 0 {
		fmt.Fprintf(s.err, "Prometheus needs the token of a user without rights: dunlin user add prometheus > %s\n", token)
	}
	if i := slices.IndexFunc(setup.Targets, func(u *url.URL) bool { return !maySign(u) }); i >= 0 {
		fmt.Fprintf(s.err, "warning: Prometheus will send its token to %s without TLS; --nodes can name https addresses\n", setup.Targets[i])
	}
	return nil
}

func (c *monitoringCmd) setup(ctx context.Context, s *streams) (setup monitoring.Setup, err error) {
	prometheus, err := baseURLs([]string{c.Prometheus})
	if err != nil {
		return setup, errors.New("--prometheus: use a URL without credentials, e.g. http://127.0.0.1:9090")
	}
	setup = monitoring.Setup{Prometheus: prometheus[0].String(), Token: c.WithToken}
	if len(c.Nodes) > 0 {
		if setup.Targets, err = namedTargets(c.Nodes); err != nil {
			return setup, fmt.Errorf("--nodes: %w", err)
		}
	} else if err := c.discover(ctx, s, &setup); err != nil {
		return setup, err
	}
	if c.CA != "" && slices.ContainsFunc(setup.Targets, func(u *url.URL) bool { return u.Scheme == "https" }) {
		if setup.CA, err = os.ReadFile(c.CA); err != nil {
			return setup, fmt.Errorf("--ca (DUNLIN_CA): %w", err)
		}
	}
	return setup, nil
}

// namedTargets refuses a bare host name, which Prometheus would ask on port 80.
func namedTargets(lists []string) ([]*url.URL, error) {
	names := strings.FieldsFunc(strings.Join(lists, ","), func(r rune) bool { return r == ',' || r <= ' ' })
	if i := slices.IndexFunc(names, func(name string) bool { return !strings.Contains(name, ":") }); i >= 0 {
		return nil, fmt.Errorf("%s has no port; use e.g. n1:8000", names[i])
	}
	return baseURLs(names)
}

// baseURLs reads addresses as --url does, and drops repetitions.
func baseURLs(addresses []string) (out []*url.URL, err error) {
	parsed, err := client.New(addresses, client.Options{})
	if err != nil {
		return nil, errors.New(strings.TrimPrefix(err.Error(), "client: "))
	}
	defer parsed.Close()
	for _, endpoint := range parsed.Endpoints() {
		u, err := url.Parse(strings.TrimSuffix(endpoint, "/metrics"))
		switch {
		case err != nil:
			return nil, err
		case u.User != nil:
			return nil, fmt.Errorf("the URL of %s has credentials; leave them out, and use --with-token", u.Host)
		case !slices.ContainsFunc(out, func(v *url.URL) bool { return *v == *u }):
			out = append(out, u)
		}
	}
	return out, nil
}

// discover asks the cluster for its members, and each member whether it needs a token.
func (c *monitoringCmd) discover(ctx context.Context, s *streams, setup *monitoring.Setup) error {
	ctx, cancel := context.WithTimeout(ctx, membersTimeout)
	defer cancel()
	cluster, err := c.connect(ctx, client.Options{Tries: 2})
	if err != nil {
		return fmt.Errorf("%w; or name the nodes with --nodes", err)
	}
	defer cluster.Close()
	members, err := cluster.Members(ctx)
	if err != nil {
		return plain(err)
	}
	var addresses []string
	for _, m := range members {
		switch {
		case !m.IsMember():
		case m.BaseURL() == "":
			fmt.Fprintf(s.err, "warning: %s is left out, because its address is not known; run this again when it is up\n", m.Name)
		default:
			addresses = append(addresses, m.BaseURL())
		}
	}
	if len(addresses) == 0 {
		return errors.New("the node belongs to no cluster yet; wait for that, or name the nodes with --nodes")
	}
	if setup.Targets, err = baseURLs(addresses); err != nil {
		return err
	}
	// The node that was asked may be the only one that this machine reaches.
	refusals := c.askAnonymously(ctx, append([]string{withoutCredentials(cluster.Endpoints()[0])}, addresses...))
	for i, err := range refusals {
		if p, answered := errors.AsType[*client.Problem](err); answered {
			setup.Token = setup.Token || p.Status == http.StatusUnauthorized
		} else if err != nil && i > 0 {
			fmt.Fprintf(s.err, "warning: %s: %s; if Prometheus cannot reach it either, name the nodes with --nodes\n", addresses[i-1], reason(err))
		}
	}
	return nil
}

// askAnonymously returns the error of a request without credentials, for each address. The request needs the same right as /metrics.
func (c *monitoringCmd) askAnonymously(ctx context.Context, addresses []string) []error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	trust, _ := nodes{CA: c.CA}.trust() // connect has read it
	errs := make([]error, len(addresses))
	var asking sync.WaitGroup
	for i, address := range addresses {
		asking.Go(func() {
			var node *client.Client
			if node, errs[i] = client.New([]string{address}, client.Options{TLS: trust, Tries: 1}); errs[i] == nil {
				defer node.Close()
				_, errs[i] = node.Members(ctx)
			}
		})
	}
	asking.Wait()
	return errs
}
