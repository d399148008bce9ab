package node

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/antientropy"
	"github.com/dunlindb/dunlin/api/server"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/internal/proof/tier"
)

// feedCopy is a follower's copy of a bucket.
type feedCopy struct {
	bucket, cursor string
	values         map[string]string
}

// await asks the nodes in turn, until the copy is as wanted after a page without more.
func (c *feedCopy) await(t *testing.T, nodes []*Node, want string) {
	t.Helper()
	turn := 0
	poll.Eventually(t, time.Minute, c.bucket+" has "+want, func() error {
		turn++
		url := fmt.Sprintf("http://%s/changes/%s?limit=2&wait=1s&cursor=%s", nodes[turn%len(nodes)].Addr(), c.bucket, c.cursor)
		status, body := do(t, "GET", url, nil)
		var page struct {
			Changes []struct {
				Key, Value string
				Deleted    bool
			}
			Cursor string
			More   bool
		}
		if status >= 500 {
			return fmt.Errorf("%s", body)
		}
		if err := json.Unmarshal(body, &page); err != nil || status != 200 {
			t.Fatalf("%d %s: %v", status, body, err)
		}
		for _, e := range page.Changes {
			if c.values[e.Key] = strings.TrimSpace(e.Value); e.Deleted {
				delete(c.values, e.Key)
			}
		}
		if c.cursor = page.Cursor; page.More || fmt.Sprint(c.values) != "map["+want+"]" {
			return fmt.Errorf("the copy is %v", c.values)
		}
		return nil
	})
}

func setEverywhere(t *testing.T, nodes []*Node, bucket, properties string) {
	t.Helper()
	for _, n := range nodes {
		poll.Eventually(t, time.Minute, "all nodes have the properties", func() error {
			if status, b := do(t, "PUT", "http://"+n.Addr().String()+"/buckets/"+bucket, []byte(properties)); status != 200 {
				return fmt.Errorf("%d %s", status, b)
			}
			return nil
		})
	}
}

// setInLayout sets properties that begin epoch 2, and waits until that change has ended. It asks only one node, because
// another one that has not heard of the change would begin a third epoch.
func setInLayout(t *testing.T, nodes []*Node, bucket, properties string) {
	t.Helper()
	poll.Eventually(t, time.Minute, "the change is accepted", func() error {
		if status, b := do(t, "PUT", "http://"+nodes[0].Addr().String()+"/buckets/"+bucket, []byte(properties)); status >= 300 {
			return fmt.Errorf("%d %s", status, b)
		}
		return nil
	})
	standsAlone(t, 2, nodes)
}

func TestFollowEveryKindOfBucket(t *testing.T) {
	t.Parallel()
	nodes := threeNodes(t)
	must := func(request, body string) {
		t.Helper()
		method, path, _ := strings.Cut(request, " ")
		if status, b := do(t, method, "http://"+nodes[1].Addr().String()+path, []byte(body)); status >= 300 {
			t.Fatalf("%s: %d %s", request, status, b)
		}
	}
	var copies []*feedCopy
	for _, kind := range []struct{ bucket, properties, query string }{
		{"siblings", `{"conflict":"siblings"}`, "replace=true"},
		{"lww", `{"conflict":"lww"}`, ""},
		{"typed", `{"type":"counter"}`, ""},
		{"strong", `{"consistency":"strong"}`, ""},
	} {
		put := func(key, value, query string) { must("PUT /kv/"+kind.bucket+"/"+key+"?"+kind.query+query, value) }
		setEverywhere(t, nodes, kind.bucket, kind.properties)
		for _, key := range []string{"a", "b", "c"} {
			put(key, "1", "")
		}
		must("PUT /buckets/"+kind.bucket, `{"changes":"2h"}`)
		c := &feedCopy{bucket: kind.bucket, values: map[string]string{}}
		c.await(t, nodes, "a:1 b:1 c:1")
		put("a", "2", "")
		must("DELETE /kv/"+kind.bucket+"/b", "")
		put("d", "3", "")
		c.await(t, nodes, "a:2 c:1 d:3")
		put("d", "4", "&ttl=100ms")
		copies = append(copies, c)
	}
	for _, c := range copies {
		c.await(t, nodes, "a:2 c:1")
	}

	stream := openStream(t, nodes[0], "lww")
	poll.Eventually(t, time.Minute, "the log of another node wakes a follower", func() error {
		if must("PUT /kv/lww/c", "1"); counterValue(t, nodes[2], "dunlin_watch_wakes_total") == 0 {
			return errors.New("it has sent no wake")
		}
		return nil
	})
	if err := nodes[0].Stop(); err != nil {
		t.Error(err)
	}
	if _, err := io.Copy(io.Discard, stream); err != nil {
		t.Errorf("the node has cut the stream: %v", err)
	}
	for _, c := range copies {
		must("DELETE /kv/"+c.bucket+"/a", "")
		c.await(t, nodes[1:], "c:1")
	}
}

func TestADamagedOnlyCopyDoesNotStopAFeed(t *testing.T) {
	t.Parallel()
	c := settings(t, 1)[0]
	n := start(t, c)
	ready(t, n)
	askNode(t, n, "PUT /buckets/b", `{"changes":"2h"}`).is(t, 200)
	var before struct{ Cursor string }
	if _, body := do(t, "GET", "http://"+n.Addr().String()+"/changes/b?cursor=now", nil); json.Unmarshal(body, &before) != nil {
		t.Fatalf("%s", body)
	}
	value := strings.Repeat("precious", 100)
	askNode(t, n, "PUT /kv/b/a", value).is(t, 204)
	askNode(t, n, "PUT /kv/b/b", "whole").is(t, 204)
	if err := damage(c.Data, []byte(value)); err != nil {
		t.Fatal(err)
	}
	askNode(t, n, "POST /cluster/repair", "")
	poll.Eventually(t, time.Minute, "the damage is found", func() error {
		if p := n.syncer.RepairProgress(); p.State != antientropy.RepairDone || n.syncer.Status().Healing > 0 {
			return fmt.Errorf("%+v", p)
		}
		return nil
	})
	for _, cursor := range []string{"", before.Cursor} {
		askNode(t, n, "GET /changes/b?cursor="+cursor, "").is(t, 200, `{"key":"a","problem":`, "the value is damaged", `"value":"whole"`)
	}
}

// The copy votes again when it has been healed, which drops the value. An event with problem would move the cursor past the key's only
// entry, and the follower would never learn that the key is absent. So the feed pauses.
func TestAFeedOutlastsTheDamagedOnlyCopyOfAStrongKey(t *testing.T) {
	tier.Heavy(t)
	t.Parallel()
	c := settings(t, 1)[0]
	nodes := []*Node{start(t, c)}
	n := nodes[0]
	ready(t, n)
	setEverywhere(t, nodes, "b", `{"consistency":"strong"}`)
	setEverywhere(t, nodes, "b", `{"changes":"2h"}`)
	value := strings.Repeat("precious", 100)
	askNode(t, n, "PUT /kv/b/a", value).is(t, 204)
	follower := &feedCopy{bucket: "b", values: map[string]string{}}
	follower.await(t, nodes, "a:"+value)
	if err := damage(c.Data, []byte(value)); err != nil {
		t.Fatal(err)
	}
	askNode(t, n, "POST /cluster/repair", "")
	poll.Eventually(t, time.Minute, "a read meets the damage", func() error {
		if r := askNode(t, n, "GET /kv/b/a", ""); r.status == 200 {
			return errors.New("it has the value")
		}
		return nil
	})
	askNode(t, n, "PUT /kv/b/b", "whole").is(t, 204)
	follower.await(t, nodes, "b:whole")
	askNode(t, n, "GET /kv/b/a", "").is(t, 404)
}

func openStream(t *testing.T, n *Node, bucket string) io.Reader {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), "GET", "http://"+n.Addr().String()+"/changes/"+bucket, nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Accept", "text/event-stream")
	res, err := http.DefaultClient.Do(req)
	if err != nil || res.StatusCode != 200 {
		t.Fatalf("%+v, %v", res, err)
	}
	t.Cleanup(func() { _ = res.Body.Close() })
	return res.Body
}

// The followers outnumber the node's slots many times. Half of them have a prefix of their own.
func TestIdleFollowersHoldUpNoRequest(t *testing.T) {
	tier.Heavy(t)
	c := settings(t, 1)[0]
	c.MaxInFlight = 8
	n := start(t, c)
	ready(t, n)
	setEverywhere(t, []*Node{n}, "b", `{"changes":"2h"}`)
	followers := min(1000, server.MaxConns()/4)
	var told sync.WaitGroup
	for i := range followers {
		lines := bufio.NewScanner(openStream(t, n, "b?prefix="+strings.Repeat("k", i%2*i)))
		told.Go(func() {
			for lines.Scan() && !strings.Contains(lines.Text(), `"value":"news"`) {
			}
			if !strings.Contains(lines.Text(), "news") {
				t.Errorf("stream %d has ended: %v", i, lines.Err())
			}
		})
	}
	awaitWaiters(t, n, followers)
	for range 50 {
		askNode(t, n, "GET /kv/b/other", "").is(t, 404)
	}
	askNode(t, n, "PUT /kv/b/"+strings.Repeat("k", followers), "news").is(t, 204)
	told.Wait()
}

// The member is down when the cursor is made, in the first hour of a used bucket's feed. Later it is down during the drop.
func TestACursorOutlastsAnOutageAndEndsWithADrop(t *testing.T) {
	tier.Heavy(t)
	t.Parallel()
	configs := settings(t, 3)
	nodes := []*Node{start(t, configs[0]), start(t, configs[1]), start(t, configs[2])}
	ready(t, nodes...)
	whileDown := func(fn func()) {
		if err := nodes[2].Stop(); err != nil {
			t.Fatal(err)
		}
		fn()
		nodes[2] = start(t, configs[2])
		ready(t, nodes...)
	}
	copies := map[string]*feedCopy{}
	for _, bucket := range []string{"dropped", "off"} {
		askNode(t, nodes[0], "PUT /kv/"+bucket+"/a?w=all", "1").is(t, 204)
		setEverywhere(t, nodes, bucket, `{"changes":"2h"}`)
		copies[bucket] = &feedCopy{bucket: bucket, values: map[string]string{}}
	}
	whileDown(func() {
		for _, c := range copies {
			c.await(t, nodes[:2], "a:1")
		}
	})
	for _, c := range copies {
		askNode(t, nodes[2], "PUT /kv/"+c.bucket+"/b?w=all", "2").is(t, 204)
		c.await(t, nodes[2:], "a:1 b:2")
	}
	whileDown(func() {
		askNode(t, nodes[0], "DELETE /buckets/dropped", "").is(t, 200, `"incomplete":true`)
		askNode(t, nodes[0], "PUT /buckets/off", `{"changes":null}`).is(t, 200)
	})
	for bucket, c := range copies {
		poll.Eventually(t, time.Minute, "the cursor has ended", func() bool {
			r := askNode(t, nodes[2], "GET /changes/"+bucket+"?cursor="+c.cursor, "")
			if r.status == 410 && strings.Contains(r.body, `"cause":"dropped"`) != (bucket == "dropped") {
				t.Errorf("%s: %s", bucket, r.body)
			}
			return r.status == 410
		})
	}
}
