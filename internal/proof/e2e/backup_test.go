package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/command/bulk"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/internal/proof/tier"
)

// backedUp are the buckets of the test of backups, with their properties.
var backedUp = map[string]client.Properties{
	"plain": {}, "cache": {"conflict": "lww", "ttl": "24h"}, "pairs": {"n": 2, "session": true},
	"counters": {"type": "counter"}, "sets": {"type": "set"}, "documents": {"type": "document"}, "locks": {"consistency": "strong"},
}

// withClient starts the nodes of a new cluster, and returns a client of all of them.
func withClient(t *testing.T, nodes int) (*flock, *client.Client) {
	f := newFlock(t, nodes)
	f.start(f.nodes...)
	f.ready(f.nodes...)
	return f, clientOf(t, f.nodes)
}

func clientOf(t *testing.T, nodes []*process) *client.Client {
	var urls []string
	for _, p := range nodes {
		urls = append(urls, p.url(""))
	}
	c, err := client.New(urls, client.Options{Tries: 20})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

func fillForBackup(t *testing.T, f *flock, c *client.Client) {
	for name, p := range backedUp {
		if _, err := c.Bucket(name).SetProperties(t.Context(), p); err != nil {
			t.Fatal(err)
		}
		f.settledAt(len(f.nodes), f.nodes...)
	}
	w := bulk.NewWriter(t.Context(), c, bulk.WriterOptions{NoTTL: true, W: "all"})
	for i := range 9000 {
		r := bulk.Record{Bucket: []string{"plain", "plain", "cache"}[i%3], Key: fmt.Sprintf("\xfe%d", i)}
		if i < 100 {
			r.Bucket = "pairs"
		}
		for j := range 1 + i%7/5 {
			v := bulk.Value{Bytes: fmt.Appendf(make([]byte, i%2), "%1500d %d", i, j), ContentType: fmt.Sprint("text/v", j)}
			if i%5 == 0 {
				v.ContentEncoding, v.Expires = "gzip", time.Now().Add(time.Hour)
			}
			r.Values = append(r.Values, v)
		}
		if err := w.Write(t.Context(), r); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	for _, p := range f.nodes {
		want(t, 204, "PUT", p.url("/kv/locks/"+p.name+"?ttl=1h"), "held")
		want(t, 200, "POST", p.url("/kv/counters/k?add=-7"), "")
		want(t, 204, "POST", p.url("/kv/sets/k"), fmt.Sprintf(`{"add":["<%s>"]}`, p.name))
		want(t, 204, "PATCH", p.url("/kv/documents/k?ttl=1h"), fmt.Sprintf(`{"a":{%q:[1.50,null]}}`, p.name))
	}
}

// holdings returns a line for the properties and for each value of a bucket.
func holdings(t *testing.T, b *client.Bucket) []string {
	t.Helper()
	p, err := b.Properties(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	lines := []string{fmt.Sprint(p)}
	for e, err := range b.All(t.Context(), client.List{Values: true, Timeout: time.Minute}) {
		if err != nil {
			t.Fatal(err)
		}
		for _, v := range bulk.LiveValues(e) {
			lines = append(lines, fmt.Sprintf("%q %q %s %s %v", e.Key, v.Bytes, v.ContentType, v.ContentEncoding, v.Expires))
		}
	}
	slices.Sort(lines)
	return lines
}

// Three nodes are backed up while a client writes. First the backup is killed, and then a node, which returns. Five nodes
// restore the file.
func TestBackupOfThreeNodesIsRestoredIntoFive(t *testing.T) {
	tier.Heavy(t)
	f, from := withClient(t, 3)
	fillForBackup(t, f, from)
	busy := func(i int) error {
		_, err := from.Bucket("busy").Put(t.Context(), fmt.Sprint(i%50), fmt.Append(nil, i), client.Write{Replace: true})
		return err
	}
	for i := range 50 {
		if err := busy(i); err != nil {
			t.Fatal(err)
		}
	}
	writing, stop := context.WithCancel(t.Context())
	var writer sync.WaitGroup
	defer writer.Wait()
	defer stop()
	writer.Go(func() {
		for i := 0; writing.Err() == nil; i++ {
			_ = busy(i) // it may fail while a node dies
		}
	})

	path := filepath.Join(t.TempDir(), "backup")
	var said output
	start := func(bytes int64) *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), binary, "backup", path, "--rate", "3MiB", "--url", strings.Join(from.Endpoints(), ","))
		cmd.Env, cmd.Stdout, cmd.Stderr = []string{"PATH=/"}, &said, &said
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		poll.Eventually(t, time.Minute, "the backup has grown", func() error {
			if info, err := os.Stat(path + ".partial"); err != nil || info.Size() <= bytes {
				return fmt.Errorf("not yet: %s", said.String())
			}
			return nil
		})
		return cmd
	}
	first := start(10_000)
	if err := first.Process.Kill(); err != nil || first.Wait() == nil {
		t.Fatalf("the backup was not killed: %v", err)
	}
	second := start(0)
	f.signal(f.nodes[0], syscall.SIGKILL)
	f.start(f.nodes[0])
	if err := second.Wait(); err != nil || !strings.Contains(said.String(), "continuing the backup") {
		t.Fatalf("%v: %s", err, said.String())
	}
	stop()
	f.ready(f.nodes...)

	_, to := withClient(t, 5)
	if code, stdout, stderr := run(t, nil, "restore", path, "--url", to.Endpoints()[0]); code != 0 || strings.Count(stderr, "note") != 1 {
		t.Fatalf("exit code %d: %s%s", code, stdout, stderr)
	}
	for name := range backedUp {
		if diff := cmp.Diff(holdings(t, from.Bucket(name)), holdings(t, to.Bucket(name))); diff != "" {
			t.Errorf("%s: %.2000s", name, diff)
		}
	}
	if lines := holdings(t, to.Bucket("busy")); len(lines) <= 50 {
		t.Errorf("of 50 keys that were written all the time: %q", lines)
	}
}

// One member of three is down, so the buckets with n=2 have no quorum. --url names that member, too.
func TestBackupGoesOnWithoutTheBucketsThatLackAQuorum(t *testing.T) {
	tier.Heavy(t)
	f, c := withClient(t, 3)
	for _, name := range []string{"cache", "pairs"} {
		if _, err := c.Bucket(name).SetProperties(t.Context(), client.Properties{"n": 2, "r": 1, "w": 1}); err != nil {
			t.Fatal(err)
		}
		f.settledAt(3, f.nodes...)
	}
	want(t, 204, "PUT", f.nodes[0].url("/kv/orders/k"), "v")
	f.signal(f.nodes[2], syscall.SIGKILL)
	expect := func(code int, text string, args ...string) {
		t.Helper()
		if got, stdout, stderr := runWithin(t, 2*time.Minute, nil, args...); got != code || !strings.Contains(stdout+stderr, text) {
			t.Fatalf("%q: exit code %d, want %d and %q: %s%s", args, got, code, text, stdout, stderr)
		}
	}
	const partial = "partial: buckets cache, pairs could not be read"
	dir, url := t.TempDir(), "--url="+strings.Join(c.Endpoints(), ",")
	expect(1, partial, "backup", dir, "--keep=1", url)
	expect(0, partial, "backup", "list", dir)
	expect(1, "no complete backup", "restore", dir, "--newest", url)
	files, _ := filepath.Glob(filepath.Join(dir, "*.dunlin"))
	expect(1, partial, "backup", "verify", files[0])
	expect(0, "1 key restored", "restore", files[0], "--bucket=orders", "--into=copy", url)
	expect(1, "may supply the missing keys", "restore", files[0], "--bucket=cache", "--into=other", url)
	if _, stdout, _ := run(t, nil, "status", url); stdout == "" || strings.Contains(stdout, "last backup") {
		t.Errorf("the status is %q", stdout)
	}
}

// A replica that was down during a drop revives no key.
func TestADroppedBucketStaysEmpty(t *testing.T) {
	tier.Heavy(t)
	f, c := withClient(t, 3)
	fillForBackup(t, f, c)
	drop := func(names ...string) {
		for _, name := range names {
			if code, stdout, stderr := run(t, nil, "bucket", "rm", name, "--yes", "--url", c.Endpoints()[0]); code != 0 {
				t.Fatalf("%s: %s%s", name, stdout, stderr)
			}
		}
	}
	drop("pairs")
	f.settledAt(3, f.nodes...)
	f.signal(f.nodes[2], syscall.SIGKILL)
	drop("plain", "cache", "counters", "sets", "documents", "locks")
	f.start(f.nodes[2])
	f.ready(f.nodes...)
	// On a busy machine, the repair of 2,048 partitions takes over a minute.
	if code, stdout, stderr := runWithin(t, 4*time.Minute, nil, "repair", "--url", c.Endpoints()[2]); code != 0 {
		t.Fatal(stdout, stderr)
	}
	for name := range backedUp {
		wanted := strings.ReplaceAll(holdings(t, c.Bucket("unused"))[0], "unused", name)
		if lines := holdings(t, c.Bucket(name)); len(lines) != 1 || lines[0] != wanted && name != "locks" { // it stays strong
			t.Errorf("%s: %.500q", name, lines[:min(len(lines), 3)])
		}
	}
}
