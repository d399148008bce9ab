package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"sync"

	"github.com/dunlindb/dunlin/api"
	"github.com/dunlindb/dunlin/api/server"
	"github.com/dunlindb/dunlin/internal/cluster"
	"github.com/dunlindb/dunlin/internal/config"
	"github.com/dunlindb/dunlin/internal/kv"
	"github.com/dunlindb/dunlin/internal/version"
)

func (n *Node) listen(ctx context.Context) error {
	listen := n.deps.Listen
	if listen == nil {
		listen = listenForClients
	}
	l, err := listen(ctx, n.cfg.HTTP)
	if err != nil {
		return listenProblem("http", n.cfg.HTTP, fmt.Errorf("cannot listen on %s: %w", n.cfg.HTTP, err))
	}
	n.listener = l
	n.onStop(func() { _ = l.Close() })
	return nil
}

// listenForClients is not transport.TCP: links between nodes end when the other side takes nothing for three seconds, but a client
// may pause.
func listenForClients(ctx context.Context, addr string) (net.Listener, error) {
	var c net.ListenConfig
	return c.Listen(ctx, "tcp", addr)
}

func (n *Node) clientOptions() api.Options {
	opt := api.Options{
		MaxValue: int(n.cfg.MaxValue), DefaultTimeout: n.cfg.DefaultTimeout, MaxInFlight: n.cfg.MaxInFlight, LoopbackHosts: n.cfg.LoopbackHosts,
		Durability: n.cfg.Durability, R: string(n.cfg.R), W: string(n.cfg.W),
		Required: n.cfg.Access == config.AccessRequired, Exposed: n.exposed(), Audit: n.cfg.Audit, Memory: n.deps.Memory,
	}
	for _, origin := range n.cfg.TrustedOrigins {
		opt.TrustedOrigins = append(opt.TrustedOrigins, string(origin))
	}
	for _, host := range n.cfg.TrustedHosts {
		opt.TrustedHosts = append(opt.TrustedHosts, string(host))
	}
	if len(opt.TrustedHosts) > 0 && !opt.LoopbackHosts {
		n.log.Warn("--trusted-hosts has no effect, so this node answers requests to any name; turn on --loopback-hosts to refuse other names")
	}
	opt.LoopbackHosts = opt.LoopbackHosts && !n.keepsAllHosts()
	return opt
}

// keepsAllHosts reports whether the node waives --loopback-hosts. The compose files set that flag and trust only private names, but
// a cluster that is older than that default may serve behind a proxy's name. Once the node has checked names, it always does.
func (n *Node) keepsAllHosts() bool {
	if !n.dir.Inherited() {
		return false
	}
	if !slices.Equal(n.cfg.TrustedHosts, []config.Host{"private"}) {
		_ = n.dir.EndInheritance() // a full disk must not stop the node; the next start tries again
		return false
	}
	n.log.Warn("this node answers requests to any name, as it did before its upgrade; to refuse other names, " +
		"add your proxy's name or localhost to --trusted-hosts (with Compose: DUNLIN_TRUSTED_HOSTS)")
	return true
}

func (n *Node) view() view { return view{n.cluster, n.store, n.dir.Path(), n.gate, n.peers, &n.pod} }

func (n *Node) newKV() *kv.Service {
	return kv.New(n.coordinator, kv.Options{
		Registers: n.strong, Groups: n.coordinator, Now: n.now, Skew: n.skew, Size: n.coordinator.Size, Usage: n.usage,
		MayGroup:       func() bool { return n.cluster.Able(cluster.CapGroups) },
		OlderNodes:     func() bool { return !n.cluster.Able(cluster.CapPackedContexts) },
		WithoutKeepTTL: func() []string { return n.outdated(cluster.CapKeepTTL) },
		WithoutRanges:  func() []string { return n.outdated(cluster.CapRanges) },
	})
}

// outdated names the members that are known to lack a capability.
func (n *Node) outdated(want cluster.Capabilities) (names []string) {
	for _, id := range n.cluster.Outdated(want) {
		names = append(names, cmp.Or(n.view().Name(id), id.String()))
	}
	return names
}

func (n *Node) newHandler() (*api.Handler, error) {
	return api.New(api.Deps{
		KV: n.newKV(), Drops: n.drops, Resets: n.resets, Hints: n.undelivered, Health: n.health, SessionNow: n.sessionNow,
		Buckets: n.buckets, Access: n.access, Cluster: n.view(), Watch: n.watch.Load(), Explain: n.coordinator, Healing: healing{n}, Membership: membership{n},
		Measured: n.coordinator.Measured, Vitals: n.vitals, Survey: n.surveyor.Take, Backups: n.backups, Feed: n.feed, Events: n.events,
		SurveyWithLinks: n.surveyor.TakeWithLinks, SelfHealing: n.keeper, Withdrawn: n.withdrawn,

		Peers: n.transport, Self: n.self(), Name: n.cfg.Name, Build: version.Get(), Registry: n.registry, Log: n.log, Now: n.now,
	}, n.clientOptions())
}

// serveHTTP begins to answer on the listeners, at first only /livez.
func (n *Node) serveHTTP(context.Context) error {
	n.starting = newStarting(n.cfg.Name)
	n.http = server.New(server.Options{Memory: n.deps.Memory}, n.starting)
	var served sync.WaitGroup
	serve := func(f func() error) {
		served.Go(func() {
			if err := f(); !errors.Is(err, http.ErrServerClosed) {
				n.fail(fmt.Errorf("clients can no longer be answered: %w", err))
			}
		})
	}
	serve(func() error { return n.http.Serve(n.listener) })
	if n.secured.listener != nil {
		serve(n.serveTLS)
	}
	n.onStop(func() {
		n.starting.end(nil)
		_ = n.http.Close() // of a start that has failed
		served.Wait()
	})
	return nil
}

func (n *Node) serveClients(context.Context) error {
	if n.deps.Inspect != nil {
		n.deps.Inspect(n.store, n.cluster.Epochs)
	}
	var handler http.Handler = n.handler
	if n.deps.Wrap != nil {
		handler = n.deps.Wrap(handler)
	}
	n.starting.end(handler)
	where := []any{"http", n.listener.Addr().String(), "rpc", n.cfg.RPC, "gossip", n.cfg.Gossip, "id", n.self()}
	if n.secured.listener != nil {
		where = append(where, "https", n.secured.listener.Addr().String())
	}
	n.onStop(func() {
		n.surveyor.AnnounceStop()
		n.watch.Load().Close() // Shutdown would wait for the waiters
		ctx, cancel := context.WithTimeout(context.Background(), drainTimeout)
		defer cancel()
		if err := n.http.Shutdown(ctx); err != nil {
			_ = n.http.Close()
		}
	})
	n.log.Info("serving clients", where...)
	if n.secured.listener != nil && !onLoopback(n.listener) {
		n.log.Warn("clients are answered without TLS, too, so tokens can travel in the clear; "+
			"when no client needs that, set --http 127.0.0.1:8000", "op", "tls", "http", n.listener.Addr().String())
	}
	if warning := n.exposed(); warning != "" {
		n.log.Warn(warning, "op", "access")
	}
	return nil
}
