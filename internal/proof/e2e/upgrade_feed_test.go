package e2e

import (
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/poll"
)

// deletedState stands for the event of a deleted key.
const deletedState = "(deleted)"

// followedBucket is a bucket with a feed, its writer and its followers. Release 0.4 is the first that has feeds.
type followedBucket struct {
	saved   []*feedReader // their cursors stay as the first program made them
	moving  *feedReader   // takes the cursor of each node to the next one
	changes int
}

// feedReader is a follower that knows what its cursor must deliver.
type feedReader struct {
	name, prefix, cursor string
	due, got             map[string]string // the latest state of each key
}

type feedPage struct {
	Changes []struct {
		Key, Value string
		Deleted    bool
	}
	Cursor         string
	Missing        []string
	More, Complete bool
}

// newFollowedBucket writes some keys, takes each kind of cursor, and then makes changes that the saved cursors have not read.
func newFollowedBucket(t *testing.T, nodes []*process) *followedBucket {
	t.Helper()
	setEverywhere(t, nodes, "followed", `{"changes":"48h"}`)
	p, unlisted := nodes[0], map[string]string{}
	for _, key := range []string{"early/a", "early/b", "early/c", "early/d", "later/0", "latest"} {
		want(t, 204, "PUT", p.url("/kv/followed/"+key+"?"+everyPrimary), "early") // so no primary logs it after the cursors
		unlisted[key] = "early"
	}
	b := &followedBucket{moving: caughtUp(t, p, feedReader{name: "the moving cursor"})}
	b.saved = []*feedReader{
		caughtUp(t, p, feedReader{name: "the cursor after a listing"}),
		caughtUp(t, p, feedReader{name: "the cursor from now, with a prefix", prefix: "later/", cursor: "now"}),
		withinListing(t, p, unlisted),
	}
	b.visit(t, nodes)
	return b
}

// caughtUp reads up to a complete page. The cursor then has a position at the end of each member's log.
func caughtUp(t *testing.T, p *process, r feedReader) *feedReader {
	t.Helper()
	poll.Eventually(t, time.Minute, r.name+" has caught up", func() bool {
		page := r.next(t, p, 100)
		return page.Complete && !page.More
	})
	r.due, r.got = map[string]string{}, map[string]string{}
	return &r
}

// withinListing reads the first two of the keys. It begins again if a member was silent: that member would report them once more.
func withinListing(t *testing.T, p *process, keys map[string]string) *feedReader {
	t.Helper()
	r := &feedReader{name: "the cursor within a listing", due: keys}
	var page feedPage
	poll.Ready(t, time.Minute, "all members answer for the feed", func() bool {
		r.cursor = ""
		page = r.next(t, p, 2)
		return len(page.Missing) == 0
	})
	if len(page.Changes) != 2 || !page.More {
		t.Fatalf("the first page is %+v, want two keys and more", page)
	}
	for _, c := range page.Changes {
		delete(r.due, c.Key)
	}
	return r
}

// visit adds, replaces and deletes a key through each running node. The same node must then serve all cursors.
func (b *followedBucket) visit(t *testing.T, nodes []*process) {
	t.Helper()
	for _, p := range nodes {
		if p.Process == nil {
			continue
		}
		b.changes++
		b.write(t, p, fmt.Sprint("later/", b.changes), p.name)
		b.write(t, p, "latest", fmt.Sprint("change ", b.changes))
		b.write(t, p, fmt.Sprint("later/", b.changes-1), deletedState)
		b.moving.check(t, p)
		for _, saved := range b.saved {
			r := *saved
			r.got = map[string]string{}
			r.check(t, p)
		}
	}
}

func (b *followedBucket) write(t *testing.T, p *process, key, state string) {
	t.Helper()
	if url := p.url("/kv/followed/" + key + "?" + majority); state == deletedState {
		want(t, 204, "DELETE", url, "")
	} else {
		want(t, 204, "PUT", url+"&replace=true", state)
	}
	b.moving.due[key] = state
	for _, r := range b.saved {
		if strings.HasPrefix(key, r.prefix) {
			r.due[key] = state
		}
	}
}

// next reads a page and keeps its cursor. Any refusal fails the test, such as 410 start-over.
func (r *feedReader) next(t *testing.T, p *process, limit int) (page feedPage) {
	t.Helper()
	path := fmt.Sprintf("/changes/followed?timeout=30s&limit=%d&prefix=%s&cursor=%s", limit, r.prefix, r.cursor)
	if err := json.Unmarshal([]byte(want(t, 200, "GET", p.url(path), "").body), &page); err != nil {
		t.Fatal(err)
	}
	r.cursor = page.Cursor
	return page
}

// check reads until the follower has the state of each key that is due. A state may come twice, but no other key or state may come.
// A key may be late while a member is silent, but not after a complete page.
func (r *feedReader) check(t *testing.T, p *process) {
	t.Helper()
	poll.Eventually(t, time.Minute, p.name+" delivers the changes for "+r.name, func() error {
		page := r.next(t, p, 100)
		for _, c := range page.Changes {
			if c.Deleted {
				c.Value = deletedState
			}
			if state, due := r.due[c.Key]; !due || c.Value != state {
				t.Fatalf("%s delivers %s as %q for %s, want only %q", p.name, c.Key, c.Value, r.name, r.due)
			}
			r.got[c.Key] = c.Value
		}
		all := maps.Equal(r.got, r.due)
		if page.Complete && !all {
			t.Fatalf("%s calls %q complete for %s, want %q", p.name, r.got, r.name, r.due)
		}
		if page.More || !all {
			return fmt.Errorf("got %q, want %q; more: %v", r.got, r.due, page.More)
		}
		return nil
	})
}
