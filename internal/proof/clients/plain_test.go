package clients

import (
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"

	"github.com/dunlindb/dunlin/internal/dev/fleet"
	"github.com/dunlindb/dunlin/internal/proof/testlab"
)

// plainCluster is three nodes that serve HTTP and HTTPS. It has no laboratory, drivers or buckets.
type plainCluster struct {
	cluster
	secureURLs []string
	authority  string // the file of its certificate
}

func newPlainCluster(t *testing.T) *plainCluster {
	program, err := build()
	must(t, err)
	dir, host := t.TempDir(), fleet.Loopback()
	if out, err := exec.Command(program, "cert", dir, "--hosts", host).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	c := &plainCluster{cluster: cluster{Cluster: &testlab.Cluster{}}, authority: filepath.Join(dir, "ca.crt")}
	var seeds []string
	for i := range 3 {
		name := fmt.Sprint("n", i+1)
		n := &fleet.Node{
			Name: name, Data: filepath.Join(dir, name), Log: filepath.Join(dir, name+".log"), Program: program,
			HTTP: freeAddress(t, host), RPC: freeAddress(t, host), Gossip: freeAddress(t, host),
		}
		c.Nodes, seeds = append(c.Nodes, n), append(seeds, name+"@"+n.Gossip)
	}
	for _, n := range c.Nodes {
		secure := freeAddress(t, host)
		n.Args = n.Serve(host, seeds, "--partitions=16", "--min-free=64MiB", "--secret-file", filepath.Join(dir, "secret"),
			"--https", secure, "--tls-cert", filepath.Join(dir, "node.crt"), "--tls-key", filepath.Join(dir, "node.key"))
		must(t, n.Start())
		t.Cleanup(func() {
			must(t, n.Signal(syscall.SIGKILL))
			<-n.Done()
		})
		c.urls, c.secureURLs = append(c.urls, n.URL("")), append(c.secureURLs, "https://"+secure)
	}
	c.witness = c.connect(t, c.urls[2])
	c.awaitCalm(t)
	return c
}

func freeAddress(t *testing.T, host string) string {
	ports, err := fleet.FreePorts(host, 1)
	must(t, err)
	return net.JoinHostPort(host, strconv.Itoa(ports[0]))
}
