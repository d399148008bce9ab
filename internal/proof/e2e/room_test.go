package e2e

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dunlindb/dunlin/internal/proof/poll"
)

// The share of a lost member does not fit on the other three. The bucket with its own n gives them new partitions even when a new node
// takes that share, so they must first drop what they have copied in vain.
func TestANewNodeRelievesARemovalThatFillsTheDisks(t *testing.T) {
	heavy(t)
	f := newFlock(t, 5)
	f.founders(4)
	old, first, lost, fresh := f.nodes[:4], f.nodes[0], f.nodes[3], f.nodes[4]
	var ballasts []string
	for _, p := range old[:3] {
		ballasts = append(ballasts, smallDisk(t, p))
		resize(t, ballasts[len(ballasts)-1], 512<<20)
	}
	f.start(old...)
	f.ready(old...)
	want(t, 202, "PUT", first.url("/buckets/pair"), `{"n":2}`)
	f.settledAt(4, old...)
	says := func(text string, args ...string) error {
		if out, _ := f.dunlin(append(args, "--url", first.url(""))...); !strings.Contains(out, text) {
			return fmt.Errorf("dunlin %v does not say %q: %s", args, text, out)
		}
		return nil
	}
	values := map[string]string{}
	put := func(bucket string, keys, size int) {
		for i := range keys {
			path, value := fmt.Sprintf("/kv/%s/%d", bucket, i), make([]byte, size)
			_, _ = rand.NewChaCha8([32]byte{byte(i), byte(i >> 8)}).Read(value) // never fails
			values[path] = string(value)
			want(t, 204, "PUT", first.url(path+"?w=all&timeout=20s"), values[path])
		}
	}
	put("pair", 200, 100)
	put("big", 1200, 250<<10)
	if says("has room for", "plan", "leave", lost.name) == nil {
		t.Error("the plan warns although there is room")
	}
	for i, ballast := range ballasts {
		resize(t, ballast, diskBallast+diskUse(t, old[i].dir)+diskMinFree+30<<20)
	}
	f.signal(lost, syscall.SIGKILL)
	poll.Eventually(t, time.Minute, "the warning", func() error { return says("has room for", "plan", "remove", lost.name) })
	if err := says("is decided", "remove", lost.name, "--yes", "--no-wait"); err != nil {
		t.Fatal(err)
	}
	poll.Eventually(t, time.Minute, "the advice", func() error { return says("waits for room on n1, n2, n3", "status") })

	f.start(fresh)
	f.settledAt(4, old[0], old[1], old[2], fresh)
	for _, p := range old[:3] {
		poll.Eventually(t, 2*time.Minute, p.name+" has room", func() bool {
			return !strings.Contains(send(t, "GET", p.url("/readyz"), "").body, "disk full")
		})
	}
	for path, value := range values {
		if want(t, 200, "GET", fresh.url(path+"?r=1&timeout=20s"), "").body != value {
			t.Fatalf("%s is damaged", path)
		}
	}
	want(t, 204, "PUT", first.url("/kv/big/after"), "v")
}

// resize gives the disk of smallDisk another size.
func resize(t *testing.T, ballast string, bytes int64) {
	t.Helper()
	need(t, "mount", unix.Mount("", filepath.Dir(ballast), "", unix.MS_REMOUNT, fmt.Sprintf("size=%d", bytes)))
}
