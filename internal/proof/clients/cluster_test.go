package clients

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/catalog/access"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/internal/proof/testlab"
)

// cluster is real nodes that all clients share. Beside "plain", it has the buckets of bucketProperties.
type cluster struct {
	*testlab.Cluster
	urls    []string
	token   string // with all rights, for five minutes; empty if the nodes have no flags, and so need none
	drivers []*driver
	witness *client.Client // asks only the last node, so the checks do not rely on the failover that they test
}

var bucketProperties = map[string]client.Properties{
	"counter":  {"type": "counter"},
	"set":      {"type": "set"},
	"document": {"type": "document"},
	"strong":   {"consistency": "strong"},
	"feed":     {"changes": "2h"},
}

func newCluster(t *testing.T, nodes int, flags ...string) *cluster {
	program, err := build()
	must(t, err)
	c := &cluster{Cluster: testlab.Start(t, program, make([]string, nodes), flags...), drivers: startDrivers(t)}
	if len(flags) > 0 {
		c.token = access.OperatorCredential(c.Secret, time.Now())
	}
	for _, n := range c.Nodes {
		c.urls = append(c.urls, n.URL(""))
	}
	c.witness = c.connect(t, c.urls[nodes-1])
	c.awaitCalm(t)
	for name, properties := range bucketProperties {
		await(t, "the bucket "+name+" has its properties", func(ctx context.Context) error {
			everywhere, err := c.witness.Bucket(name).SetProperties(ctx, properties)
			if err == nil && !everywhere {
				return errors.New("not at all nodes")
			}
			return err
		})
	}
	c.awaitCalm(t)
	c.warmUp(t)
	return c
}

// warmUp has each driver load and compile what its first request needs. On a busy machine, that takes longer than a call may.
func (c *cluster) warmUp(t *testing.T) {
	for _, d := range c.drivers {
		u := d.openWith(t, order{URLs: c.urls, Token: c.token})
		await(t, d.name+" writes", func(context.Context) error {
			if line := u.try(put("plain", []byte("warm"), "x")); line.Error != nil {
				return errors.New(line.Error.Message)
			}
			return nil
		})
		u.close()
	}
}

// connect returns a client with all rights.
func (c *cluster) connect(t *testing.T, url string) *client.Client {
	node, err := client.New([]string{url}, client.Options{Token: c.token, Tries: 20})
	must(t, err)
	t.Cleanup(node.Close)
	return node
}

// awaitCalm waits until each node is ready, sees all members alive, and knows of no change that is under way.
func (c *cluster) awaitCalm(t *testing.T) {
	t.Helper()
	for _, url := range c.urls {
		node := c.connect(t, url)
		c.awaitAlive(t, url, len(c.urls))
		await(t, url+" is calm", func(ctx context.Context) error {
			change, err := node.Transfers(ctx)
			if change.Changing {
				return fmt.Errorf("epoch %d waits for %v", change.Epoch, change.WaitingFor)
			}
			return errors.Join(err, node.Ready(ctx))
		})
	}
}

// awaitAlive waits until a node sees so many members alive.
func (c *cluster) awaitAlive(t *testing.T, url string, want int) {
	t.Helper()
	node := c.connect(t, url)
	await(t, fmt.Sprint(url, " sees ", want, " members"), func(ctx context.Context) error {
		members, err := node.Members(ctx)
		alive := 0
		for _, m := range members {
			if m.IsMember() && m.Alive {
				alive++
			}
		}
		if err == nil && alive != want {
			return fmt.Errorf("it sees %d", alive)
		}
		return err
	})
}

// store replaces the value of a key. Any goroutine may call it.
func (c *cluster) store(t *testing.T, bucket string, key []byte, text string) {
	if _, err := c.witness.Bucket(bucket).Put(t.Context(), string(key), []byte(text), client.Write{Replace: true}); err != nil {
		t.Errorf("the witness cannot write %s/%s: %v", bucket, key, err)
	}
}

// holder returns the fence of a lock, or 0 if it is free.
func (c *cluster) holder(t *testing.T, key []byte) uint64 {
	t.Helper()
	h, err := c.witness.Bucket("strong").Holder(t.Context(), string(key))
	must(t, unlessAbsent(err))
	return h.Fence
}

// scenario is a test of one client.
type scenario struct {
	name string
	test func(*run)
}

// run is one scenario with one client.
type run struct {
	*testing.T
	*cluster
	driver *driver
	fault  func() // waits until all runs have called it, and the fault has begun
}

// key returns a key that no other run uses.
func (r *run) key(name string) []byte { return []byte(r.Name() + "/" + name) }

func (r *run) open(urls ...string) *user { return r.driver.open(r.T, urls...) }

// runAll runs the scenarios with all clients at the same time, whatever -parallel says: they mostly wait. It calls inject when each run
// waits for the fault, or has ended.
func (c *cluster) runAll(t *testing.T, inject func(), scenarios ...scenario) {
	var starting, running sync.WaitGroup
	defer running.Wait()
	faulted := make(chan struct{})
	defer close(faulted)
	for _, s := range scenarios {
		for _, d := range c.drivers {
			starting.Add(1)
			started := sync.OnceFunc(starting.Done)
			running.Go(func() {
				defer started()
				t.Run(s.name+"/"+d.name, func(t *testing.T) { s.test(&run{t, c, d, func() { started(); <-faulted }}) })
			})
		}
	}
	starting.Wait()
	inject()
}

// runInTurn runs one scenario after the other, each with all clients at the same time.
func (c *cluster) runInTurn(t *testing.T, scenarios ...scenario) {
	for _, s := range scenarios {
		c.runAll(t, func() {}, s)
	}
}

// gates returns fronts that refuse everything until open is called. So a client has to begin at another node.
func (r *run) gates(nodes []string) (urls []string, open func()) {
	opened := make(chan struct{})
	return newFronts(r.T, nodes, func(x exchange) {
		select {
		case <-opened:
			x.pass()
		default:
			x.refuse(http.StatusServiceUnavailable, "not-ready")
		}
	}).urls(), func() { close(opened) }
}

func await(t *testing.T, what string, try func(context.Context) error) {
	t.Helper()
	poll.Eventually(t, patience, what, func() error {
		ctx, cancel := context.WithTimeout(t.Context(), beforePollEnds)
		defer cancel()
		return try(ctx)
	})
}
