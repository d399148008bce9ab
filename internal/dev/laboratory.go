package dev

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/dunlindb/dunlin/internal/dev/fleet"
	"github.com/dunlindb/dunlin/internal/dev/lab"
)

// labNodes is the least number of nodes of a laboratory. Its steps need a majority and a minority.
const labNodes = 3

// LabAddress returns where the laboratory listens.
func LabAddress(portBase int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(portBase)) }

// errand is work of the laboratory that the goroutine of Run must do.
type errand struct {
	do     func() error
	result chan error
}

// openLab serves the laboratory until the caller closes it. Closing thaws all nodes, so that they can stop.
func (f *flock) openLab(ctx context.Context) (closeLab func(), err error) {
	if len(f.nodes) < labNodes {
		return nil, fmt.Errorf("--lab needs at least %d nodes; give --nodes %[1]d", labNodes)
	}
	addr := LabAddress(f.opt.PortBase)
	listener, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("%s (the laboratory) cannot be used: %w; stop what listens there or give another --port-base", addr, cause(err))
	}
	var nodes []fleet.Node
	for _, n := range f.nodes {
		nodes = append(nodes, n.Node)
	}
	ctx, cancel := context.WithCancel(ctx)
	f.errands = make(chan errand)
	send := func(do func() error) error {
		e := errand{do, make(chan error, 1)}
		select {
		case f.errands <- e:
			return <-e.result
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	f.lab = lab.New(nodes, lab.Owner{
		Start: func(name string) error { return send(func() error { return f.restart(ctx, name) }) },
		Wipe:  func(name string) error { return send(func() error { return f.wipe(name) }) },
	})
	handler := f.lab.Handler()
	// A fault during the start would end dev. Errands run only after the start, so an empty one holds the request back.
	afterStart := func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost && send(func() error { return nil }) != nil {
			http.Error(w, "dunlin dev is stopping", http.StatusServiceUnavailable)
			return
		}
		handler.ServeHTTP(w, r)
	}
	server := &http.Server{Handler: http.HandlerFunc(afterStart), ReadHeaderTimeout: 10 * time.Second}
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(listener) }) // it ends with Close
	return func() {
		cancel()
		_ = server.Close()
		serving.Wait()
		f.lab.Thaw()
	}, nil
}
