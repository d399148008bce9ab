package e2e

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/internal/proof/torture"
)

// An operator follows docs/regions.md while clients write. A cluster of release 0.2 is upgraded, gets the regions east and
// west, and gives up the region default. Then west is lost. Each client reads its writes through another node of its region, and
// at the end east holds every write that was acknowledged anywhere.
func TestUpgradeToRegionsAndLoseOne(t *testing.T) {
	heavy(t)
	f := newFlock(t, 9)
	f.founders(3)
	old, east, west := f.nodes[:3], f.nodes[3:6], f.nodes[6:]
	older := release(t, secondRelease)
	for i, p := range f.nodes {
		p.set("DUNLIN_PARTITIONS", "8")
		if i < len(old) {
			p.program = older
		} else {
			p.set("DUNLIN_REGION", []string{"east", "west"}[i/3-1])
		}
	}
	f.start(old...)
	f.ready(old...)
	inOld := startResidents(t, "default", old)
	inOld.work()
	for i, p := range old {
		f.signal(p, syscall.SIGTERM)
		p.program = ""
		f.start(p)
		f.ready(p)
		inOld.work()
		if i == 0 {
			if refusal := expect(t, http.StatusBadRequest, "PUT", p.url("/buckets/orders"), `{"w":"each"}`); !strings.Contains(refusal, "n2, n3") {
				t.Errorf("the refusal of w=each does not name the older members: %s", refusal)
			}
		}
	}

	f.start(f.nodes[3:]...)
	f.ready(f.nodes[3:]...)
	f.settledAt(9, f.nodes...)
	inEast, inWest := startResidents(t, "east", east), startResidents(t, "west", west)
	for _, change := range [][]string{{"add", "east"}, {"add", "west"}, {"drop", "default"}} {
		f.operate(east[0], "region", change[0], change[1])
		inOld.work()
		inEast.work()
		inWest.work()
	}
	inOld.finish()
	inWest.finish()
	lastWrite := time.Now()
	for _, p := range old {
		f.operate(east[0], "leave", p.name)
		f.signal(p, syscall.SIGTERM)
	}
	f.settledAt(6, f.nodes[3:]...)
	awaitLag(t, west[0], "east", lastWrite)

	for _, p := range west {
		f.signal(p, syscall.SIGKILL)
	}
	inEast.work()
	for _, p := range east { // a survivor that still takes a lost node for alive refuses the removal
		poll.Eventually(t, time.Minute, "status shows that west is gone", func() error {
			if out, err := f.dunlin("status", "--url", p.url("")); err != nil || !strings.Contains(out, "west    3       0/3") {
				return errors.Join(err, errors.New(out))
			}
			return nil
		})
	}
	f.operate(east[0], "remove", "n7", "n8", "n9", "--force")
	f.settledAt(3, east...)
	inEast.work()
	inEast.finish()
	for _, r := range []*residents{inOld, inEast, inWest} {
		r.allAt(east[1])
	}
	report(t, 0, torture.Deaths(f.text()))
}

// operate runs a command that changes the members, and waits until the change is through.
func (f *flock) operate(at *process, args ...string) {
	f.t.Helper()
	begin := time.Now()
	if out, err := f.dunlin(append(args, "--yes", "--url", at.url(""))...); err != nil {
		f.t.Fatalf("dunlin %q: %v\n%s", args, err, out)
	}
	f.t.Logf("dunlin %q: %.1f s", args, time.Since(begin).Seconds())
}

// awaitLag waits until the lag shown by p promises that a region holds the writes of p's region up to a moment.
func awaitLag(t *testing.T, p *process, region string, moment time.Time) {
	t.Helper()
	poll.Eventually(t, 3*time.Minute, region+" has caught up", func() error {
		var doc client.Overview
		age := time.Since(moment).Seconds()
		if err := fetch(t, p.url("/cluster/overview"), &doc); err != nil {
			return err
		}
		if !slices.ContainsFunc(doc.Regions, func(r client.Region) bool { return r.Name == region && r.LagSeconds != nil && *r.LagSeconds < age }) {
			return fmt.Errorf("%+v", doc.Regions)
		}
		return nil
	})
	t.Logf("%s has caught up after %.1f s", region, time.Since(moment).Seconds())
}

// residents are the clients of one region. Each writes a new key with the default quorum, and reads it back. They repeat what
// fails, through another node of the region.
type residents struct {
	t       *testing.T
	name    string
	nodes   []*process
	finish  func()
	retries atomic.Int64

	mu    sync.Mutex
	acked []string
}

func startResidents(t *testing.T, name string, nodes []*process) *residents {
	ctx, stop := context.WithCancel(context.Background())
	var clients sync.WaitGroup
	r := &residents{t: t, name: name, nodes: nodes, finish: func() { stop(); clients.Wait() }}
	for id := range 2 {
		clients.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				r.writeAndRead(ctx, fmt.Sprintf("%s-%d-%06d", name, id, n))
				<-time.After(100 * time.Millisecond)
			}
		})
	}
	t.Cleanup(r.finish) // before the nodes end
	return r
}

func (r *residents) writeAndRead(ctx context.Context, key string) {
	status, body := r.ask(ctx, "PUT", key, key)
	if status == http.StatusNoContent {
		r.mu.Lock()
		r.acked = append(r.acked, key)
		r.mu.Unlock()
		status, body = r.ask(ctx, "GET", key, "")
	}
	if shown := status == http.StatusOK || status == http.StatusMultipleChoices; status != 0 && !(shown && strings.Contains(body, key)) {
		r.t.Errorf("%s: %d %s", key, status, body)
	}
}

// ask repeats a request until a node decides it. The status is 0 if ctx ends first.
func (r *residents) ask(ctx context.Context, method, key, value string) (status int, body string) {
	for ctx.Err() == nil {
		status, body, err := try(ctx, method, r.nodes[rand.N(len(r.nodes))].url("/kv/residents/"+key+"?sloppy=false"), value)
		if err == nil && status < http.StatusInternalServerError {
			return status, body
		}
		r.retries.Add(1)
		<-time.After(40 * time.Millisecond)
	}
	return 0, ""
}

func (r *residents) count() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.acked)
}

// work waits for some more acknowledged writes.
func (r *residents) work() {
	r.t.Helper()
	want := r.count() + 10
	poll.Eventually(r.t, 2*time.Minute, "the clients in "+r.name+" work", func() error {
		if n := r.count(); n < want {
			return fmt.Errorf("%d of %d writes", n, want)
		}
		return nil
	})
}

// allAt checks that a local listing through p has every acknowledged write. The clients have finished.
func (r *residents) allAt(p *process) {
	r.t.Helper()
	c, err := client.New([]string{p.url("")}, client.Options{Tries: 20})
	if err != nil {
		r.t.Fatal(err)
	}
	defer c.Close()
	there := map[string]bool{}
	for e, err := range c.Bucket("residents").All(r.t.Context(), client.List{Prefix: r.name, Values: true, Timeout: time.Minute}) {
		if err != nil {
			r.t.Fatal(err)
		}
		there[e.Key] = string(e.Value) == e.Key || slices.ContainsFunc(e.Siblings, func(s client.Sibling) bool { return string(s.Value) == e.Key })
	}
	lost := slices.DeleteFunc(slices.Clone(r.acked), func(key string) bool { return there[key] })
	report(r.t, 0, lost)
	r.t.Logf("%s: %d writes acknowledged, %d lost, %d requests repeated", r.name, len(r.acked), len(lost), r.retries.Load())
}
