package dev

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/dunlindb/dunlin/internal/dev/lab"
	"github.com/dunlindb/dunlin/internal/fleet"
)

// labNodes is the least number of nodes of a laboratory. Its steps need a majority and a minority.
const labNodes = 3

// LabAddress returns where the laboratory listens.
func LabAddress(portBase int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(portBase)) }

// start asks the goroutine of Run to start a node.
type start struct {
	name   string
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
	f.starts = make(chan start)
	f.lab = lab.New(nodes, func(name string) error {
		s := start{name, make(chan error, 1)}
		select {
		case f.starts <- s:
			return <-s.result
		case <-ctx.Done():
			return ctx.Err()
		}
	})
	server := &http.Server{Handler: f.lab.Handler(), ReadHeaderTimeout: 10 * time.Second}
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(listener) }) // it ends with Close
	return func() {
		cancel()
		_ = server.Close()
		serving.Wait()
		f.lab.Thaw()
	}, nil
}
