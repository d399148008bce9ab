package matrix

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/dev/fleet"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/internal/proof/testlab"
)

// cluster is a laboratory of real nodes for one column. Its node n1 gets the fault.
type cluster struct {
	fault   fault
	program string
	lab     *testlab.Cluster
	secret  string
	nodes   []*fleet.Node
	staller *staller // nil unless the fault needs one

	urls    []string       // for the commands: n1 or its staller, n2 and n3
	witness *client.Client // asks only n2, so the checks do not rely on the failover that they test
}

// newCluster starts one node for each element of regions, and waits until all are ready.
func newCluster(t *testing.T, f fault, regions ...string) *cluster {
	c := &cluster{fault: f, program: program(t)}
	c.lab = testlab.Start(t, c.program, regions)
	c.secret, c.nodes = c.lab.Secret, c.lab.Nodes
	c.urls = []string{c.nodes[0].URL(""), c.nodes[1].URL(""), c.nodes[2].URL("")}
	if !f.away() {
		c.staller = newStaller(t, c.nodes[0].HTTP, f.probesPass)
		c.urls[0] = c.staller.url
	}
	c.witness = connect(t, client.Options{}, c.urls[1])
	c.awaitCalm(t)
	return c
}

func (c *cluster) path(name string) string { return filepath.Join(c.lab.Dir, name) }

func (c *cluster) node(name string) *fleet.Node { return c.lab.Node(name) }

// environ returns the environment of a command.
func (c *cluster) environ() []string {
	return append(fleet.WithoutSettings(os.Environ()), "DUNLIN_URL="+strings.Join(c.urls, ","))
}

// order sends an action to the laboratory, such as nodes/n1/kill.
func (c *cluster) order(t *testing.T, action string) {
	t.Helper()
	c.lab.Order(t, action)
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
		await(t, "n1 notices that it has no quorum", c.probeFails)
	}
}

// probeFails returns an error unless n1 fails the probe by which clients choose a node.
func (c *cluster) probeFails(ctx context.Context) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, c.node("n1").URL("")+"/readyz?quorum=true", nil)
	if err != nil {
		return err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusServiceUnavailable {
		return fmt.Errorf("its probe answers %s", resp.Status)
	}
	return nil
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

// await repeats try until it succeeds. When the patience is over, it cancels a try that hangs, and fails the test.
func await(t *testing.T, what string, try func(context.Context) error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), *patience)
	defer cancel()
	var last error
	poll.Eventually(t, *patience, what, func() error {
		if err := try(ctx); err == nil || last == nil || ctx.Err() == nil { // keep the last error that is not the deadline
			last = err
		}
		return last
	})
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
