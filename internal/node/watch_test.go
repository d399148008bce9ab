package node

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/api/server"
	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/internal/proof/tier"
)

func threeNodes(t *testing.T) (nodes []*Node) {
	for _, c := range settings(t, 3) {
		nodes = append(nodes, start(t, c))
	}
	ready(t, nodes...)
	return nodes
}

func awaitWaiters(t *testing.T, n *Node, want int) {
	t.Helper()
	poll.Eventually(t, time.Minute, fmt.Sprint(want, " waiters"), func() error {
		if got := n.watch.Load().Waiters(); got != want {
			return fmt.Errorf("there are %d", got)
		}
		return nil
	})
}

// counterValue returns the value of a counter without labels.
func counterValue(t *testing.T, n *Node, name string) float64 {
	t.Helper()
	families, err := n.registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		if f.GetName() == name {
			return f.GetMetric()[0].GetCounter().GetValue()
		}
	}
	t.Fatalf("no metric %s", name)
	return 0
}

func TestWaitInEveryKindOfBucket(t *testing.T) {
	t.Parallel()
	nodes := threeNodes(t)
	c, err := client.New([]string{"http://" + nodes[0].Addr().String()}, client.Options{Tries: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	must := func(method, path, body string) {
		t.Helper()
		if status, b := do(t, method, "http://"+nodes[1].Addr().String()+path, []byte(body)); status >= 300 {
			t.Fatalf("%s %s: %d %s", method, path, status, b)
		}
	}
	// during starts a waiting read, calls act, and returns the result of the read.
	during := func(bucket, etag string, act func()) (o *client.Object, err error) {
		awaitWaiters(t, nodes[0], 0)
		var read sync.WaitGroup
		read.Go(func() {
			o, err = c.Bucket(bucket).Get(t.Context(), "k", client.Read{IfNoneMatch: etag, Wait: time.Minute})
		})
		awaitWaiters(t, nodes[0], 1)
		act()
		read.Wait()
		return o, err
	}
	for _, kind := range []struct{ bucket, properties, query string }{
		{"siblings", `{"conflict":"siblings"}`, "replace=true"},
		{"lww", `{"conflict":"lww"}`, ""},
		{"typed", `{"type":"counter"}`, ""},
		{"strong", `{"consistency":"strong"}`, "consistency=strong"},
	} {
		for _, n := range nodes {
			for status := 202; status != 200; {
				var b []byte
				if status, b = do(t, "PUT", "http://"+n.Addr().String()+"/buckets/"+kind.bucket, []byte(kind.properties)); status >= 300 {
					t.Fatalf("%s: %d %s", kind.bucket, status, b)
				}
			}
		}
		path, etag := "/kv/"+kind.bucket+"/k?"+kind.query, ""
		for _, value := range []string{"1", "2"} {
			o, err := during(kind.bucket, etag, func() { must("PUT", path, value) })
			if err != nil || strings.TrimSpace(string(o.Siblings[0].Value)) != value {
				t.Fatalf("%s: %+v, %v; want %s", kind.bucket, o, err, value)
			}
			etag = o.ETag
		}
		if _, err := during(kind.bucket, "*", func() { must("PUT", path+"&ttl=200ms", "3") }); !errors.Is(err, client.ErrNotFound) {
			t.Fatalf("%s after the expiry: %v", kind.bucket, err)
		}
	}
	if counterValue(t, nodes[1], "dunlin_watch_wakes_total")+counterValue(t, nodes[2], "dunlin_watch_wakes_total") == 0 {
		t.Error("no other node has reported a change")
	}
	_, err = during("siblings", "", func() {
		if err := nodes[0].Stop(); err != nil {
			t.Error(err)
		}
	})
	if !errors.Is(err, client.ErrNotFound) {
		t.Errorf("a node that stops has answered %v", err)
	}
}

// Waiters outnumber the slots and the queue of the node together. Half of them share a key.
func TestWaitersHoldUpNoOtherRequest(t *testing.T) {
	tier.Heavy(t)
	waiters := 5000
	if tier.Race { // with the race detector, the repeated reads of so many would overload the nodes
		waiters = 200
	}
	if server.MaxConns() < 2*waiters {
		t.Skip("the process may open too few files")
	}
	nodes := threeNodes(t)
	url := "http://" + nodes[0].Addr().String()
	others := func() time.Duration {
		began := time.Now()
		for i := range 200 {
			for method, want := range map[string]int{"PUT": 204, "GET": 404} {
				if status, b := do(t, method, fmt.Sprintf("%s/kv/%s/%d", url, method, i), nil); status != want {
					t.Fatalf("%s: %d %s", method, status, b)
				}
			}
		}
		return time.Since(began) / 400
	}
	alone := others()

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var shared, single sync.WaitGroup
	waiting := &http.Client{Transport: &http.Transport{}}
	defer waiting.CloseIdleConnections()
	wait := func(key string, want int) {
		req, _ := http.NewRequestWithContext(ctx, "GET", url+"/kv/b/"+key+"?wait=5m&r=1&timeout=60s", nil)
		resp, err := waiting.Do(req)
		if err != nil {
			t.Error(err)
			return
		}
		defer resp.Body.Close()
		if resp.StatusCode != want {
			t.Errorf("%s: %s", key, resp.Status)
		}
	}
	for i := range waiters / 2 {
		shared.Go(func() { wait("shared", 200) })
		single.Go(func() { wait(fmt.Sprint(i), 404) })
		if i%100 == 99 { // below the backlog of the listener
			awaitWaiters(t, nodes[0], 2*(i+1))
		}
	}
	beside := others()
	awaitWaiters(t, nodes[0], waiters)
	began := time.Now()
	do(t, "PUT", url+"/kv/b/shared", []byte("v"))
	shared.Wait()
	t.Logf("a request takes %s alone, and %s beside the waiters; one write has answered %d of them in %s", alone, beside, waiters/2, time.Since(began))
	if err := nodes[0].Stop(); err != nil {
		t.Error(err)
	}
	single.Wait()
}
