package node

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/pprof"
	"time"
)

// serveProfiles serves the process's profiles where the settings ask for it, on a listener of its own: what clients can
// reach shows nothing of the process.
func (n *Node) serveProfiles(ctx context.Context) error {
	if n.cfg.Pprof == "" {
		return nil
	}
	l, err := listenForClients(ctx, n.cfg.Pprof)
	if err != nil {
		return listenProblem("pprof", n.cfg.Pprof, fmt.Errorf("cannot listen on %s: %w", n.cfg.Pprof, err))
	}
	routes := http.NewServeMux() // without pprof.Cmdline, because flags may have secrets
	routes.HandleFunc("/debug/pprof/", pprof.Index)
	routes.HandleFunc("/debug/pprof/profile", pprof.Profile)
	routes.HandleFunc("/debug/pprof/symbol", pprof.Symbol)
	routes.HandleFunc("/debug/pprof/trace", pprof.Trace)
	server := &http.Server{Handler: routes, ReadHeaderTimeout: 10 * time.Second}
	served := make(chan struct{})
	go func() {
		defer close(served)
		if err := server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			n.log.Warn("the server for profiles has failed, and all else goes on; restart the node if you need profiles",
				"op", "pprof", "err", err)
		}
	}()
	n.onStop(func() {
		_ = server.Close() // a profile under way is not worth waiting for
		<-served
	})
	n.log.Info("serving profiles", "pprof", l.Addr().String())
	return nil
}
