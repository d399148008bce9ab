package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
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
		return config.Problem("http", fmt.Errorf("cannot listen on %s: %w", n.cfg.HTTP, err))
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
		Required: n.cfg.Access == config.AccessRequired, Exposed: n.exposed(), Audit: n.cfg.Audit,
	}
	for _, origin := range n.cfg.TrustedOrigins {
		opt.TrustedOrigins = append(opt.TrustedOrigins, string(origin))
	}
	return opt
}

func (n *Node) view() view { return view{n.cluster, n.store, n.dir.Path(), n.gate, n.peers} }

func (n *Node) newHandler() (*api.Handler, error) {
	return api.New(api.Deps{
		KV:      kv.New(n.coordinator, kv.Options{Registers: n.strong, Now: n.deps.Now, OlderNodes: func() bool { return !n.cluster.Able(cluster.CapPackedContexts) }}),
		Buckets: n.buckets, Access: n.access, Cluster: n.view(), Watch: n.watch.Load(), Explain: n.coordinator, Healing: healing{n}, Membership: membership{n},
		Measured: n.coordinator.Measured, Vitals: n.vitals, Survey: n.surveyor.Take,
		Peers: n.transport, Self: n.self(), Name: n.cfg.Name, Build: version.Get(), Registry: n.registry, Log: n.log, Now: n.deps.Now,
	}, n.clientOptions())
}

func (n *Node) serveClients(context.Context) error {
	var handler http.Handler = n.handler
	if n.deps.Wrap != nil {
		handler = n.deps.Wrap(handler)
	}
	n.http = server.New(server.Options{}, handler)
	var served sync.WaitGroup
	serve := func(f func() error) {
		served.Go(func() {
			if err := f(); !errors.Is(err, http.ErrServerClosed) {
				select {
				case n.failed <- fmt.Errorf("clients can no longer be answered: %w", err):
				default:
				}
			}
		})
	}
	serve(func() error { return n.http.Serve(n.listener) })
	where := []any{"http", n.listener.Addr().String(), "rpc", n.cfg.RPC, "gossip", n.cfg.Gossip, "id", n.self()}
	if n.secured.listener != nil {
		serve(n.serveTLS)
		where = append(where, "https", n.secured.listener.Addr().String())
	}
	n.onStop(func() {
		n.watch.Load().Close() // Shutdown would wait for the waiters
		ctx, cancel := context.WithTimeout(context.Background(), drainTimeout)
		defer cancel()
		if err := n.http.Shutdown(ctx); err != nil {
			_ = n.http.Close()
		}
		served.Wait()
	})
	n.log.Info("serving clients", where...)
	if n.secured.listener != nil && !onLoopback(n.listener) {
		n.log.Warn("clients are answered without TLS, too; when none needs that, set --http 127.0.0.1:8000", "op", "tls", "http", n.listener.Addr().String())
	}
	if warning := n.exposed(); warning != "" {
		n.log.Warn(warning, "op", "access")
	}
	return nil
}
