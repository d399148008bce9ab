// Package testlab gives a test real nodes in a laboratory, which can kill them, freeze them and cut them off.
package testlab

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"testing"

	"github.com/dunlindb/dunlin/internal/dev/fleet"
	"github.com/dunlindb/dunlin/internal/dev/lab"
)

// Cluster is the nodes n1, n2 and so on. They are killed when the test ends.
type Cluster struct {
	Nodes  []*fleet.Node
	Secret string
	Dir    string // has the data and the logs

	labURL string
}

// Start starts a node of the program for each element of regions, with more flags if given. It does not wait until they are ready.
func Start(t *testing.T, program string, regions []string, flags ...string) *Cluster {
	t.Helper()
	c := &Cluster{Secret: rand.Text(), Dir: t.TempDir()}
	host := fleet.Loopback()
	ports, err := fleet.FreePorts(host, 3*len(regions))
	if err != nil {
		t.Fatal(err)
	}
	address := func(i int) string { return net.JoinHostPort(host, strconv.Itoa(ports[i])) }
	var nodes []fleet.Node
	var seeds []string
	for i, region := range regions {
		name := fmt.Sprint("n", i+1)
		data := filepath.Join(c.Dir, name)
		nodes = append(nodes, fleet.Node{
			Name: name, Region: region, Data: data, Log: data + ".log", Program: program,
			HTTP: address(3 * i), RPC: address(3*i + 1), Gossip: address(3*i + 2), Env: []string{"DUNLIN_SECRET=" + c.Secret},
		})
		seeds = append(seeds, name+"@"+nodes[i].Gossip)
	}
	var l *lab.Lab
	l = lab.New(nodes, lab.Owner{
		Start: func(name string) error { return l.Launch(c.Node(name)) },
		Wipe:  func(string) error { return errors.ErrUnsupported },
	})
	server := httptest.NewServer(l.Handler())
	c.labURL = server.URL
	t.Cleanup(server.Close)
	t.Cleanup(c.kill)
	for _, n := range nodes {
		serve := n.Serve(host, seeds, append([]string{"--partitions=16", "--min-free=64MiB"}, flags...)...)
		n.Args = append([]string{"lab-node", "--lab", server.Listener.Addr().String()}, serve[2:]...) // in place of serve --stop-with-stdin
		c.Nodes = append(c.Nodes, &n)
		if err := l.Launch(&n); err != nil {
			t.Fatal(err)
		}
	}
	return c
}

func (c *Cluster) kill() {
	for _, n := range c.Nodes {
		if n.Running() {
			_ = n.Signal(syscall.SIGKILL) // it fails only if the node has ended
			<-n.Done()
		}
	}
}

// Node returns the node with this name.
func (c *Cluster) Node(name string) *fleet.Node {
	return c.Nodes[slices.IndexFunc(c.Nodes, func(n *fleet.Node) bool { return n.Name == name })]
}

// Order sends an action to the laboratory, such as nodes/n1/kill.
func (c *Cluster) Order(t *testing.T, action string) {
	t.Helper()
	resp, err := http.Post(c.labURL+"/lab/"+action, "", nil)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if body, _ := io.ReadAll(resp.Body); resp.StatusCode != http.StatusOK {
		t.Fatalf("the laboratory refuses %s: %s", action, body)
	}
}

// Half returns the bytes of an answer up to the middle of its body or, if it has none, of its header.
func Half(resp *http.Response) ([]byte, error) {
	whole, err := httputil.DumpResponse(resp, true)
	if err != nil {
		return nil, err
	}
	if _, body, _ := bytes.Cut(whole, []byte("\r\n\r\n")); len(body) > 0 {
		return whole[:len(whole)-(len(body)+1)/2], nil
	}
	return whole[:len(whole)/2], nil
}
