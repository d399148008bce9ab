package matrix

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/dev/lab"
	"github.com/dunlindb/dunlin/internal/fleet"
)

// cluster is a laboratory of real nodes for one column. Its node n1 gets the fault.
type cluster struct {
	fault   fault
	program string
	dir     string
	secret  string
	nodes   []*fleet.Node
	lab     *lab.Lab
	labURL  string
	staller *staller // nil unless the fault needs one

	urls    []string       // for the commands: n1 or its staller, n2 and n3
	witness *client.Client // asks only n2, so the checks do not rely on the failover that they test
}

// newCluster starts one node for each element of regions, and waits until all are ready.
func newCluster(t *testing.T, f fault, regions ...string) *cluster {
	c := &cluster{fault: f, program: program(t), dir: t.TempDir(), secret: rand.Text()}
	host := fleet.Loopback()
	ports, err := fleet.FreePorts(host, 3*len(regions))
	must(t, err)
	address := func(i int) string { return net.JoinHostPort(host, strconv.Itoa(ports[i])) }
	var nodes []fleet.Node
	var seeds []string
	for i, region := range regions {
		name := fmt.Sprint("n", i+1)
		nodes = append(nodes, fleet.Node{
			Name: name, Region: region, Data: c.path(name), Log: c.path(name + ".log"), Program: c.program,
			HTTP: address(3 * i), RPC: address(3*i + 1), Gossip: address(3*i + 2), Env: []string{"DUNLIN_SECRET=" + c.secret},
		})
		seeds = append(seeds, name+"@"+nodes[i].Gossip)
	}
	c.lab = lab.New(nodes, func(name string) error { return c.lab.Launch(c.node(name)) })
	server := httptest.NewServer(c.lab.Handler())
	c.labURL = server.URL
	t.Cleanup(server.Close)
	t.Cleanup(c.killNodes)
	for _, n := range nodes {
		serve := n.Serve(host, seeds, "--partitions=16", "--min-free=64MiB")
		n.Args = append([]string{"lab-node", "--lab", server.Listener.Addr().String()}, serve[2:]...) // in place of serve --stop-with-stdin
		c.nodes = append(c.nodes, &n)
		must(t, c.lab.Launch(&n))
	}
	c.urls = []string{nodes[0].URL(""), nodes[1].URL(""), nodes[2].URL("")}
	if !f.away() {
		c.staller = newStaller(t, nodes[0].HTTP, f.probesPass)
		c.urls[0] = c.staller.url
	}
	c.witness = connect(t, client.Options{}, c.urls[1])
	c.awaitCalm(t)
	return c
}

func (c *cluster) killNodes() {
	for _, n := range c.nodes {
		if n.Running() {
			_ = n.Signal(syscall.SIGKILL) // it fails only if the node has ended
			<-n.Done()
		}
	}
}

func (c *cluster) path(name string) string { return filepath.Join(c.dir, name) }

func (c *cluster) node(name string) *fleet.Node {
	return c.nodes[slices.IndexFunc(c.nodes, func(n *fleet.Node) bool { return n.Name == name })]
}

// environ returns the environment of a command.
func (c *cluster) environ() []string {
	return append(fleet.WithoutSettings(os.Environ()), "DUNLIN_URL="+strings.Join(c.urls, ","))
}

// order sends an action to the laboratory, such as nodes/n1/kill.
func (c *cluster) order(t *testing.T, action string) {
	t.Helper()
	resp, err := http.Post(c.labURL+"/lab/"+action, "", nil)
	must(t, err)
	defer resp.Body.Close()
	if body, _ := io.ReadAll(resp.Body); resp.StatusCode != http.StatusOK {
		t.Fatalf("the laboratory refuses %s: %s", action, body)
	}
}

// inject begins the fault.
func (c *cluster) inject(t *testing.T) {
	t.Helper()
	if c.fault.away() {
		c.order(t, c.fault.action)
	} else {
		c.staller.broken.Store(true)
	}
}

// heal ends all faults, and starts the nodes that are stopped.
func (c *cluster) heal(t *testing.T) {
	t.Helper()
	if c.staller != nil {
		c.staller.broken.Store(false)
	}
	c.order(t, "reset")
}

// awaitNotice waits until the nodes behind the three URLs have noticed the fault, if they can.
func (c *cluster) awaitNotice(t *testing.T) {
	t.Helper()
	if !c.fault.away() {
		return
	}
	c.awaitDead(t, "n2", "n1")
	c.awaitDead(t, "n3", "n1")
	if c.fault == cutOff {
		for _, n := range c.nodes[1:] {
			c.awaitDead(t, "n1", n.Name)
		}
	}
}

// awaitDead waits until the observer no longer lists a node as alive.
func (c *cluster) awaitDead(t *testing.T, observer, name string) {
	t.Helper()
	node := connect(t, client.Options{}, c.node(observer).URL(""))
	await(t, observer+" notices that "+name+" is away", func(ctx context.Context) error {
		members, err := node.Members(ctx)
		if slices.ContainsFunc(members, func(m client.Member) bool { return m.Name == name && m.Alive }) {
			return fmt.Errorf("%s is alive", name)
		}
		return err
	})
}

// awaitCalm waits until each member is ready, sees all members alive, and knows of no change that is under way.
func (c *cluster) awaitCalm(t *testing.T) {
	t.Helper()
	clients := map[string]*client.Client{}
	for _, n := range c.nodes {
		clients[n.Name] = connect(t, client.Options{Tries: 1}, n.URL(""))
	}
	await(t, "the cluster is calm", func(ctx context.Context) error {
		if err := calm(ctx, clients["n2"]); err != nil {
			return fmt.Errorf("n2: %w", err)
		}
		members, err := clients["n2"].Members(ctx)
		for _, m := range members {
			if !m.IsMember() {
				continue
			}
			if err := calm(ctx, clients[m.Name]); err != nil {
				return fmt.Errorf("%s: %w", m.Name, err)
			}
		}
		return err
	})
}

func calm(ctx context.Context, node *client.Client) error {
	if err := node.Ready(ctx); err != nil {
		return err
	}
	members, err := node.Members(ctx)
	if err != nil {
		return err
	}
	for _, m := range members {
		if m.IsMember() && !m.Alive {
			return fmt.Errorf("%s is not alive", m.Name)
		}
	}
	change, err := node.Transfers(ctx)
	if change.Changing {
		return fmt.Errorf("epoch %d waits for %v", change.Epoch, change.WaitingFor)
	}
	return err
}

func connect(t *testing.T, opt client.Options, urls ...string) *client.Client {
	t.Helper()
	c, err := client.New(urls, opt)
	must(t, err)
	t.Cleanup(c.Close)
	return c
}

// await repeats try until it succeeds. It fails the test when the patience is over.
func await(t *testing.T, what string, try func(context.Context) error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), *patience)
	defer cancel()
	for err := try(ctx); err != nil; {
		select {
		case <-ctx.Done():
			t.Fatalf("waited %v until %s: %v", *patience, what, err)
		case <-time.After(200 * time.Millisecond):
		}
		if next := try(ctx); next == nil || ctx.Err() == nil { // keep the last error that is not the deadline
			err = next
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
