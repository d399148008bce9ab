package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/poll"
)

// Release 0.3 writes no names. This program must list what that release wrote, also between two of its own starts. The node is
// alone, so no replica can make up for a missing name.
func TestListingsAfterGoingBackAndForward(t *testing.T) {
	heavy(t)
	listBackAndForward(t, release(t, thirdRelease))
}

// Release 0.4 writes names, too. Each program must list by the names that the other one wrote.
func TestListingsAfterGoingBackToTheFourthRelease(t *testing.T) {
	heavy(t)
	listBackAndForward(t, release(t, fourthRelease))
}

// The latest release and this program take turns in a directory of format 3.
func TestListingsAfterGoingBackToTheLatestRelease(t *testing.T) {
	heavy(t)
	listBackAndForward(t, release(t, released))
}

func listBackAndForward(t *testing.T, older string) {
	f := newFlock(t, 1)
	p := f.nodes[0]
	var keys []string
	for run, c := range []struct {
		program string
		end     syscall.Signal
	}{
		{older, syscall.SIGTERM}, {binary, syscall.SIGKILL}, {older, syscall.SIGKILL}, {binary, syscall.SIGTERM},
		{older, syscall.SIGTERM}, {binary, syscall.SIGTERM},
	} {
		p.program = c.program
		f.start(p)
		f.ready(p)
		wantListed(t, p, keys)
		for i := range 30 {
			key := fmt.Sprintf("%02d-%d", i, run)
			want(t, 204, "PUT", p.url("/kv/inbox/"+key), strings.Repeat(key, 10*i))
			keys = append(keys, key)
		}
		want(t, 204, "DELETE", p.url("/kv/inbox/"+keys[0]), "")
		keys = slices.Sorted(slices.Values(keys[1:]))
		if c.program == binary {
			poll.Eventually(t, time.Minute, "the names are complete", func() error {
				if !strings.Contains(want(t, 200, "GET", p.url("/metrics"), "").body, "\ndunlin_storage_names_complete 1\n") {
					return errors.New("dunlin_storage_names_complete is not 1")
				}
				return nil
			})
		}
		wantListed(t, p, keys)
		f.signal(p, c.end)
	}
}

// wantListed lists the bucket inbox in short pages, which a node with names takes from them.
func wantListed(t *testing.T, p *process, keys []string) {
	t.Helper()
	var got []string
	for after := ""; ; {
		var page struct {
			Keys []string
			Next string
		}
		if err := json.Unmarshal([]byte(want(t, 200, "GET", p.url("/kv/inbox?limit=20"+after), "").body), &page); err != nil {
			t.Fatal(err)
		}
		if got, after = append(got, page.Keys...), "&after="+page.Next; page.Next == "" {
			break
		}
	}
	if !slices.Equal(got, keys) {
		t.Fatalf("%s lists %q, want %q", p.program, got, keys)
	}
}
