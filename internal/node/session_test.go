package node

import (
	"fmt"
	"math"
	"net/http"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/internal/proof/tier"
)

const sessionHeader = "Dunlin-Session"

// inSession does a request in a session, and returns the answer's headers.
func (c *counted) inSession(method, url, session string) http.Header {
	c.t.Helper()
	req, err := http.NewRequestWithContext(c.t.Context(), method, url, nil)
	if err != nil {
		c.t.Fatal(err)
	}
	req.Header.Set(sessionHeader, session)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		c.t.Fatal(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode >= 300 {
		c.t.Fatalf("%s %s: %s", method, url, resp.Status)
	}
	return resp.Header
}

// A replica that knows what the session has seen answers alone, through a node with a copy and through one without.
func TestAFreshReadOfASessionCostsNoMessage(t *testing.T) {
	c := startCounted(t, 4)
	for holds, messages := range map[bool]int64{true: 0, false: 1} {
		key, r := 0, c.nodes[0].cluster.Ring()
		for r.IsPrimary(r.Partition("b", fmt.Sprint(key)), c.nodes[0].self()) != holds {
			key++
		}
		url := c.url(0, fmt.Sprintf("/kv/b/%d", key))
		session := c.inSession("PUT", url+"?w=1", "new").Get(sessionHeader)
		if session == "new" {
			t.Fatal("the session has no name for a write that one replica holds")
		}
		most := cost{math.MaxInt64, messages, math.MaxInt64, math.MaxFloat64}
		if got := c.of(func() { c.inSession("GET", url+"?r=1", session) }, most); got.messages != messages {
			t.Errorf("a read in a session through a node that holds a copy (%v): %d messages, want %d", holds, got.messages, messages)
		}
	}
}

// What all primaries hold needs no name, so a session that reads many old keys stays as it was.
func TestASessionReadsManyOldKeys(t *testing.T) {
	tier.Heavy(t)
	tier.SkipRace(t, "4,000 requests, one after another")
	const keys = 2000
	c := startCounted(t, 4)
	for i := range keys {
		c.want("PUT", c.url(i%4, fmt.Sprintf("/kv/b/k%d?w=3", i)), []byte("v"), 204)
	}
	poll.Eventually(t, time.Minute, "each node has compared itself with all others", func() error { return c.knowEverywhere(keys) })
	session := "new"
	for i := range keys {
		h := c.inSession("GET", c.url(i/4%4, fmt.Sprintf("/kv/b/k%d?r=1", i)), session)
		if session = h.Get(sessionHeader); session != "new" || h.Get("Dunlin-Acks") != "1/3" {
			t.Fatalf("after %d keys the session is %q, and the read heard %s", i+1, session, h.Get("Dunlin-Acks"))
		}
	}
}

// knowEverywhere returns nil if the primaries of all keys know that all of them hold the keys. Else it has the nodes compare themselves.
func (c *counted) knowEverywhere(keys int) error {
	for _, n := range c.nodes {
		for i := range keys {
			k := keyOf(n, i)
			if got, err := n.store.Get(k); err != nil || !got.Found || n.syncer.Everywhere(k, got.Digest) {
				continue
			}
			for _, other := range c.nodes {
				n.syncer.Kick(other.self())
			}
			return fmt.Errorf("%s does not know it of %s", n.cfg.Name, k.Key)
		}
	}
	return nil
}
