package kubernetes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/poll"
)

// TestLifeOfAStatefulSet follows docs/kubernetes.md while a client writes and reads through the service.
func TestLifeOfAStatefulSet(t *testing.T) {
	required := strings.Split(os.Getenv("DUNLIN_REQUIRE"), ",")
	if !slices.Contains(required, "heavy") || !slices.Contains(required, "docker") {
		t.Skip("needs root, the image (make image) and DUNLIN_REQUIRE=heavy,docker")
	}
	docker(t, "image", "inspect", image) // docker run would pull a stranger's image of that name
	c := newCluster(t)
	c.scale(int(*c.set.Spec.Replicas))
	c.syncUntil("available", func() bool { return c.controller.available == len(c.pods) })
	if c.dns.misses() == 0 {
		t.Log("the pods started so slowly that their names were not late")
	}
	if status, _ := request(t.Context(), patience, "GET", c.url(c.pods[0])+"/kv/b/k", "", ""); status != http.StatusUnauthorized {
		t.Errorf("a request without a token: %d", status)
	}
	w := startWriter(c, strings.Fields(c.exec("user", "add", "ada", "--admin"))[0])
	began := time.Now()
	after := func(what string, members int) {
		t.Helper()
		w.settled(members)
		acked, failed := w.check()
		t.Logf("%s, after %.0f s: %d writes acknowledged, %d requests failed", what, time.Since(began).Seconds(), acked, failed)
	}
	after("founded", 3)
	c.backUpAndRestore(w.token)

	c.controller.setImage("registry.invalid/dunlin:next")
	if out, err := c.controller.roll(t); err != nil || !strings.Contains(out, "replaced 3 of 3") {
		t.Fatalf("roll: %v\n%s", err, out)
	}
	after("upgraded", 3)

	c.scale(5)
	after("scaled up", 5)

	// All pods start again at once, and their names keep the old addresses for a while. The first time each pod gets the address
	// of another. The second time no address that a node remembers leads anywhere.
	c.restartAll(func(old []netip.Addr, ordinal int) netip.Addr { return old[(ordinal+1)%len(old)] })
	after("killed, and addresses exchanged", 5)
	c.restartAll(func([]netip.Addr, int) netip.Addr { return c.newIP() })
	after("killed, and all addresses new", 5)

	for _, ordinal := range []int{4, 3} {
		c.unlabel(ordinal, "serves-clients")
		c.exec("leave", c.podName(ordinal), "--yes")
	}
	c.scale(3)
	after("scaled down", 3)

	// Nobody has deleted the claim, so the new pod is the node that has left.
	c.scale(4)
	poll.Eventually(t, patience, "the pod is refused", func() error {
		if out, _ := tryDocker("exec", c.pods[3].container, "/dunlin", "status"); !strings.Contains(out, "has left the cluster") {
			return fmt.Errorf("status does not say why the pod is not ready: %s", out)
		}
		return nil
	})
	c.stop(3)
	c.deleteClaim(3)
	c.start(3)
	after("scaled up again", 4)

	c.kill(2)
	c.deleteClaim(2)
	c.create(2, c.newIP())
	// The command is refused while the old node counts as alive, or the new one is unknown.
	poll.Eventually(t, patience, "the node is replaced", func() error {
		_, err := tryDocker("exec", c.pods[0].container, "/dunlin", "replace", c.podName(2), "--yes")
		if err != nil {
			time.Sleep(3 * time.Second)
		}
		return err
	})
	after("a founder's volume lost", 4)
}

// direct opens a connection for each request, so each may reach another pod.
var direct = &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}

// request returns the status 0 and the error's text if there was no answer.
func request(ctx context.Context, limit time.Duration, method, url, token, body string) (int, string) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return 0, err.Error()
	}
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	answer, err := direct.Do(r)
	if err != nil {
		return 0, err.Error()
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err != nil {
		return 0, err.Error()
	}
	return answer.StatusCode, string(text)
}

// writer is a client of the service. It writes each key once, with the key as its value, and repeats nothing.
type writer struct {
	*cluster
	token string

	mu             sync.Mutex
	acked          []string
	failed, before int // failures and len(acked) at the last check
}

func startWriter(c *cluster, token string) *writer {
	w := &writer{cluster: c, token: token}
	var running sync.WaitGroup
	c.t.Cleanup(running.Wait)
	running.Go(func() {
		for i := 0; c.t.Context().Err() == nil; i++ {
			time.Sleep(200 * time.Millisecond)
			key := fmt.Sprint("k", i)
			status, _ := w.call("PUT", key, key)
			w.mu.Lock()
			if status == http.StatusNoContent {
				w.acked = append(w.acked, key)
			} else {
				w.failed++
			}
			w.mu.Unlock()
		}
	})
	return w
}

func (w *writer) call(method, key, body string) (int, string) {
	urls := w.endpoints()
	if len(urls) == 0 {
		return 0, "the service has no endpoint"
	}
	return request(w.t.Context(), 10*time.Second, method, urls[rand.N(len(urls))]+"/kv/b/"+key, w.token, body)
}

// check waits for new acknowledgements, then reads every acknowledged key. It returns the counts since the last check.
func (w *writer) check() (acked, failed int) {
	w.t.Helper()
	written := func() []string {
		w.mu.Lock()
		defer w.mu.Unlock()
		return w.acked
	}
	wanted := len(written()) + 10
	poll.Eventually(w.t, patience, "ten more writes", func() error {
		if len(written()) < wanted {
			return errors.New("writes are not acknowledged")
		}
		return nil
	})
	keys := written()
	for _, key := range keys {
		poll.Eventually(w.t, patience, "a read of "+key, func() error {
			status, body := w.call("GET", key, "")
			if status == 0 || status >= 500 {
				return fmt.Errorf("%s: %d %s", key, status, body)
			}
			if status != http.StatusOK || body != key {
				w.t.Fatalf("the acknowledged write of %s is lost: %d %s", key, status, body)
			}
			return nil
		})
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	acked, failed = len(keys)-w.before, w.failed
	w.before, w.failed = len(keys), 0
	return acked, failed
}

// settled waits until each pod is ready, and sees so many members: all alive, in their zones and at their addresses.
func (w *writer) settled(members int) {
	w.t.Helper()
	type member struct {
		Name, Zone, State string
		Alive             bool
		Addresses         struct{ HTTP string }
	}
	var want []member
	for _, p := range w.all() {
		m := member{Name: p.name, Zone: p.zone, State: "member", Alive: true}
		m.Addresses.HTTP = strings.TrimPrefix(w.url(p), "http://")
		want = append(want, m)
	}
	poll.Eventually(w.t, patience, "all pods list the members", func() error {
		for _, p := range w.all() {
			status, body := request(w.t.Context(), 10*time.Second, "GET", w.url(p)+"/cluster/members", w.token, "")
			var seen struct{ Members []member }
			err := json.Unmarshal([]byte(body), &seen)
			got := slices.DeleteFunc(seen.Members, func(m member) bool { return !m.Alive && m.State != "member" })
			if err != nil || !p.ready() || len(got) != members || slices.ContainsFunc(want, func(m member) bool { return !slices.Contains(got, m) }) {
				return fmt.Errorf("%s (ready: %t) answers %d %s; want %v", p.name, p.ready(), status, body, want)
			}
		}
		return nil
	})
}
