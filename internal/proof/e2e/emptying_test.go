package e2e

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/internal/proof/tier"
	"github.com/dunlindb/dunlin/internal/proof/torture"
)

// fullCluster is one way to fill the disks of three nodes.
type fullCluster struct {
	kind  string // a property of the bucket
	size  int    // of a value
	keyed bool   // writes have an Idempotency-Key, so their tombstones stay for an hour
	feed  bool
	down  bool // a member is killed when the disks are full, so nothing is reaped
	disk  int  // MiB
}

// Each kind of bucket meets small and large values. The seed draws the rest.
func TestAFullClusterCanBeEmptied(t *testing.T) {
	heavy(t)
	r := rand.New(rand.NewPCG(tier.Seed(), 1))
	for _, kind := range []string{`"conflict":"siblings"`, `"conflict":"lww"`, `"type":"document"`, `"consistency":"strong"`} {
		feed, down := r.IntN(2), r.IntN(2)
		for i, size := range []int{r.IntN(30), 400 << r.IntN(10)} {
			c := fullCluster{kind, size, r.IntN(2) == 0, i == feed, i == down, 100 + r.IntN(40)}
			t.Run(strings.ReplaceAll(fmt.Sprintf("%+v", c), `"`, ""), c.run)
		}
	}
}

func (c fullCluster) run(t *testing.T) {
	f := c.start(t)
	first := f.nodes[0]
	cluster, err := client.New([]string{first.url(""), f.nodes[1].url("")}, client.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	lock, err := cluster.Bucket("locks").Lock(t.Context(), "job", client.LockOptions{TTL: 15 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	kept := c.fill(t, first)
	if c.down {
		f.signal(f.nodes[2], syscall.SIGKILL)
	}
	held := lock.Deadline()
	poll.Eventually(t, time.Minute, "the lock is renewed on full disks", func() error {
		if lock.Deadline().Equal(held) {
			return errors.New("not yet")
		}
		return nil
	})

	full := diskUse(t, first.dir)
	code, out, notes := runWithin(t, 5*time.Minute, nil, "bucket", "rm", "full", "--yes", "--url", first.url(""))
	var had, deleted int
	if _, err := fmt.Sscanf(out, "bucket full has %d keys\n%d keys deleted", &had, &deleted); code != 0 || err != nil || deleted < had {
		t.Fatalf("bucket rm: exit %d: %s%s", code, out, notes)
	}
	for e, err := range cluster.Bucket("full").All(t.Context(), client.List{Timeout: 30 * time.Second}) {
		t.Fatalf("after the drop: %q, %v", e.Key, err)
	}
	if c.size < 100 && c.down { // only reaping makes such keys smaller
		f.start(f.nodes[2])
	}
	if c.size >= 100 || !c.keyed {
		poll.Eventually(t, 5*time.Minute, "the cluster takes values again", func() error {
			if a := send(t, "PUT", first.url("/kv/other/k?replace=true"), "v"); a.status != 204 {
				return fmt.Errorf("%d %s", a.status, a.body)
			}
			return nil
		})
	}
	t.Logf("%q; the node took %d MiB, and takes %d MiB", out, full>>20, diskUse(t, first.dir)>>20)
	for _, key := range kept[:min(len(kept), 200)] {
		if got := want(t, 200, "GET", first.url("/kv/kept/"+key), "").body; got != c.value() {
			t.Errorf("%s of the other bucket is damaged", key)
		}
	}
	if err := errors.Join(context.Cause(lock.Context()), lock.Unlock(t.Context())); err != nil {
		t.Errorf("the lock: %v", err)
	}
	for _, line := range torture.Deaths(f.text()) {
		t.Error(line)
	}
}

func (c fullCluster) start(t *testing.T) *flock {
	f := newFlock(t, 3)
	for _, p := range f.nodes {
		ballast := smallDisk(t, p)
		err := errors.Join(os.Remove(ballast), unix.Mount("", filepath.Dir(ballast), "", unix.MS_REMOUNT, fmt.Sprintf("size=%dm", c.disk)))
		need(t, "mount", err)
	}
	f.start(f.nodes...)
	f.ready(f.nodes...)
	set := func(bucket, property string) {
		poll.Eventually(t, time.Minute, "all nodes use "+property, func() error {
			if a := send(t, "PUT", f.nodes[0].url("/buckets/"+bucket), "{"+property+"}"); a.status != 200 {
				return fmt.Errorf("%d %s", a.status, a.body)
			}
			return nil
		})
	}
	set("locks", `"consistency":"strong"`)
	if set("full", c.kind); c.feed {
		set("full", `"changes":"48h"`)
	}
	return f
}

func (c fullCluster) value() string { return `{"v":"` + noise("", c.size) + `"}` }

// fill writes until no value was taken for some seconds. Every fourth key goes to another bucket, so that no file of a node becomes
// empty by the drop. fill returns those keys.
func (c fullCluster) fill(t *testing.T, p *process) (kept []string) {
	next, taken := 0, time.Now()
	poll.Eventually(t, 5*time.Minute, "the disks are full", func() error {
		var keys, lines []string
		for i := range min(2000, 4+(2<<20)/(c.size+1)) {
			key, bucket, id := fmt.Sprintf("event/%040d", next), "full", ""
			if next++; i%4 == 0 {
				bucket = "kept"
			}
			if c.keyed {
				id = `,"idempotency_key":"i"`
			}
			keys = append(keys, key)
			lines = append(lines, fmt.Sprintf(`{"op":"put","bucket":%q,"key":%q,"value":%q%s}`, bucket, key, c.value(), id))
		}
		for i, res := range runBatch(t, p, "", lines...) {
			if res.Status < 500 && res.Status != 204 {
				t.Fatalf("%+v", res)
			}
			if res.Status != 507 {
				taken = time.Now()
			}
			if res.Status == 204 && i%4 == 0 {
				kept = append(kept, keys[i])
			}
		}
		if time.Since(taken) < 4*time.Second {
			return fmt.Errorf("not after %d writes", next)
		}
		return nil
	})
	return kept
}

func TestANodeStopsOnADiskWithoutAnyRoom(t *testing.T) {
	heavy(t)
	f := newFlock(t, 1)
	p := f.nodes[0]
	ballast := smallDisk(t, p)
	f.start(p)
	f.ready(p)
	want(t, 204, "PUT", p.url("/kv/b/k"), "v")
	if err := os.WriteFile(ballast, make([]byte, diskSize), 0o600); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("filling the disk: %v", err)
	}
	f.signal(p, syscall.SIGINT) // the harness takes any exit code for this signal
	if log := f.text(); strings.Contains(log, "SIGBUS") || !strings.Contains(log, "make room at") {
		t.Error("the node does not name the full disk")
	}
	if err := os.Remove(ballast); err != nil {
		t.Fatal(err)
	}
	f.start(p)
	f.ready(p)
	want(t, 200, "GET", p.url("/kv/b/k"), "")
}
