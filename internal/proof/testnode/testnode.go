// Package testnode runs a real node in the process of a test, for the tests of packages that are its clients.
package testnode

import (
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/config"
	"github.com/dunlindb/dunlin/internal/dev/fleet"
	"github.com/dunlindb/dunlin/internal/node"
)

// Start starts a node in this process and returns a client of it. The node stops when the test ends.
func Start(t *testing.T, change ...func(*config.Config)) *client.Client {
	t.Helper()
	host := fleet.Loopback()
	ports, err := fleet.FreePorts(host, 3)
	if err != nil {
		t.Fatal(err)
	}
	address := func(i int) string { return fmt.Sprintf("%s:%d", host, ports[i]) }
	cfg := config.Default()
	cfg.Name, cfg.Data, cfg.MinFree, cfg.Durability = "n1", t.TempDir(), config.Free{Bytes: 1}, config.DurabilityOS
	cfg.HTTP, cfg.RPC, cfg.Gossip = address(0), address(1), address(2)
	for _, f := range change {
		f(&cfg)
	}
	n, err := node.Start(t.Context(), cfg, slog.New(slog.DiscardHandler), node.Deps{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := n.Stop(); err != nil {
			t.Error(err)
		}
	})
	c := Connect(t, address(0))
	for tick := time.Tick(5 * time.Millisecond); c.Ready(t.Context()) != nil; {
		<-tick
	}
	return c
}

// Connect returns a client of the server at address.
func Connect(t *testing.T, address string) *client.Client {
	t.Helper()
	c, err := client.New([]string{address}, client.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}
