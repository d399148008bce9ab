package e2e

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/internal/proof/workload"
)

// system runs a tool of the system.
func system(args ...string) error {
	if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", strings.Join(args, " "), err, out)
	}
	return nil
}

// ownFileSystem puts a node's data on an ext4 of its own, and returns where that is mounted.
func ownFileSystem(t *testing.T, p *process) (disk string) {
	t.Helper()
	if os.Geteuid() != 0 {
		need(t, "mount", errors.New("mounting a file system needs root"))
	}
	disk, image := p.dir+".disk", p.dir+".image"
	need(t, "mount", errors.Join(os.Mkdir(disk, 0o700), system("truncate", "-s", "512M", image),
		system("mkfs.ext4", "-q", "-m0", image), system("mount", "-o", "loop", image, disk)))
	t.Cleanup(func() { // before the nodes are killed: the last registered runs first
		_ = system("fsfreeze", "--unfreeze", disk)
		_ = system("umount", "--lazy", disk)
	})
	p.dir = filepath.Join(disk, "data")
	p.set("DUNLIN_DATA", p.dir)
	return disk
}

// keepWriting writes through a node until the test ends, and ignores the answers.
func keepWriting(t *testing.T, p *process) {
	var writers sync.WaitGroup
	t.Cleanup(writers.Wait)
	for w := range 4 {
		writers.Go(func() {
			for i := 0; i < 50_000 && t.Context().Err() == nil; i++ {
				ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
				_, _, _ = try(ctx, "PUT", p.url(fmt.Sprintf("/kv/load/%d-%0200d", w, i)), "v")
				cancel()
			}
		})
	}
}

// says waits until the answer to a GET has the status and the text.
func says(t *testing.T, p *process, path string, status int, text string) {
	t.Helper()
	poll.Eventually(t, 30*time.Second, fmt.Sprintf("%s of %s says %q", path, p.name, text), func() error {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		got, body, err := try(ctx, "GET", p.url(path), "")
		if err == nil && (got != status || !strings.Contains(body, text)) {
			err = fmt.Errorf("%d %.500s", got, body)
		}
		return err
	})
}

// The freezes meet the node under load, so they meet it at different points of a commit.
func TestFrozenFileSystem(t *testing.T) {
	heavy(t)
	f := newFlock(t, 5)
	sick := f.nodes[2]
	disk := ownFileSystem(t, sick)
	f.start(f.nodes...)
	f.ready(f.nodes...)
	x := workload.Examination{Client: &http.Client{Timeout: 10 * time.Second}, Sick: 2, Strong: true}
	for _, p := range f.nodes {
		x.Nodes = append(x.Nodes, workload.Node{Name: p.name, URL: func() string { return p.url("") }})
	}
	for name, properties := range x.Buckets() {
		poll.Eventually(t, time.Minute, "all nodes know "+name, func() error {
			if a := send(t, "PUT", f.nodes[0].url("/buckets/"+name), properties); a.status != 200 {
				return errors.New(a.body)
			}
			return nil
		})
	}
	for _, p := range f.nodes { // a frozen node could not store the layout that makes the bucket strong
		says(t, p, "/kv/sick-strong/absent", 404, "")
	}
	keepWriting(t, f.nodes[0])
	for round := range 3 {
		x.Label = fmt.Sprint("r", round)
		err := x.StalledDisk(func(stalled bool) {
			if !stalled {
				says(t, sick, "/metrics", 200, `dunlin_node_sick{sickness="disk_stalled"} 1`)
				_, out, _ := run(t, nil, "status", "--url", sick.url(""))
				if !strings.Contains(out, "a stalled disk on n3") || !strings.Contains(out, "not ready: n3: disk stalled") {
					t.Errorf("status:\n%s", out)
				}
			}
			if err := system("fsfreeze", map[bool]string{true: "--freeze", false: "--unfreeze"}[stalled], disk); err != nil {
				t.Fatal(err)
			}
		})
		if err != nil {
			t.Fatalf("freeze %d: %v", round, err)
		}
	}
}

// The journal's file takes no writes for a while, as on a file system that has become read-only.
func TestFailingDisk(t *testing.T) {
	heavy(t)
	f := newFlock(t, 3)
	sick := f.nodes[2]
	disk := ownFileSystem(t, sick)
	f.start(f.nodes...)
	f.ready(f.nodes...)
	journal := filepath.Join(sick.dir, "journal")
	need(t, "mount", system("chattr", "-R", "+i", journal))
	says(t, sick, "/readyz", 503, "disk failing") // without any write
	says(t, f.nodes[0], "/cluster/overview", 200, `"reason":"disk_failing"`)
	says(t, sick, "/metrics", 200, "\ndunlin_storage_healthy 0\n")
	for i := range 300 {
		want(t, 204, "PUT", f.nodes[i%3].url(fmt.Sprint("/kv/b/k", i)), "v")
		want(t, 200, "GET", sick.url(fmt.Sprint("/kv/b/k", i, "?r=1")), "")
	}
	want(t, 503, "PUT", sick.url("/buckets/b"), `{"ttl":"1h"}`)
	if n := strings.Count(f.text(), "level=ERROR"); n > 3 {
		t.Errorf("the logs have %d errors", n)
	}
	if err := system("chattr", "-R", "-i", journal); err != nil {
		t.Fatal(err)
	}
	says(t, sick, "/readyz", 200, "ok")
	settled(t, f, 2*time.Minute)

	need(t, "mount", system("mount", "-o", "remount,abort", disk))
	says(t, sick, "/readyz", 503, "disk failing")
	f.signal(sick, syscall.SIGTERM) // the index would try for a minute to write its last table
}

func TestAnotherProgramFillsTheDisk(t *testing.T) {
	heavy(t)
	f := newFlock(t, 3)
	sick := f.nodes[2]
	other := filepath.Join(ownFileSystem(t, sick), "other")
	f.start(f.nodes...)
	f.ready(f.nodes...)
	for range 4 {
		t.Run("fill", func(t *testing.T) {
			keepWriting(t, f.nodes[0])
			says(t, sick, "/metrics", 200, "\ndunlin_storage_full 0\n")
			want(t, 204, "PUT", sick.url("/kv/b/before?w=3&replace=true"), "v")
			_ = system("fallocate", "--length", "1G", other) // it takes what there is, and fails
			says(t, sick, "/readyz", 200, "disk full")
			want(t, 507, "PUT", sick.url("/kv/b/during?w=3"), "v")
			if err := os.Remove(other); err != nil {
				t.Fatal(err)
			}
		})
	}
}
