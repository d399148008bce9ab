package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

// The data directories of earlier programs, which were killed, are opened whole by this one, also if it is killed while it
// brings them into its own format.
func TestDataOfEarlierPrograms(t *testing.T) {
	heavy(t)
	for _, c := range []struct {
		name, commit string
		format       int // of the directory
	}{
		{"format1", "b6e2dbe", 1}, {"0.1", firstRelease, 2}, {"0.2", secondRelease, 2}, {"0.3", thirdRelease, 2},
		{"0.4", fourthRelease, 2}, {"latest", released, 3},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel() // they mostly wait
			openDataOf(t, c.commit, c.format)
		})
	}
}

func openDataOf(t *testing.T, commit string, format int) {
	older := release(t, commit)
	f := newFlock(t, 4)
	for _, p := range f.nodes {
		p.program, p.env = older, append(p.env, "DUNLIN_SECRET="+upgradeSecret)
	}
	f.start(f.nodes...)
	f.ready(f.nodes...)
	var clients []visitor
	if since(secondRelease, commit) {
		clients = append(clients, newRegular(t, f.nodes[0]))
	}
	if since(thirdRelease, commit) {
		clients = append(clients, newKeepsakes(t, f, f.nodes))
	}
	var counter *settledCounter
	if since(fourthRelease, commit) {
		counter = newSettledCounter(t, f.nodes)
		clients = append(clients, counter, newFollowedBucket(t, f.nodes))
	}
	if since(fifthRelease, commit) {
		clients = append(clients, newStrictQuota(t, f.nodes))
	}
	legacy := bequeath(t, f)
	for _, p := range f.nodes {
		if p.Process != nil {
			f.signal(p, syscall.SIGKILL)
		}
		if got := formatOf(t, p); got != format {
			t.Errorf("the directory of %s has format %d, want %d", p.name, got, format)
		}
		p.program = binary
	}
	if counter != nil {
		counter.checkFormat(t, counter.primaries[0])
	}
	for _, p := range f.nodes[1:3] { // one of these is killed while it switches, and one of the others while it starts
		p.env = append(p.env, "DUNLIN_DATA_FORMAT=3")
	}
	f.start(f.nodes...)
	f.signal(f.nodes[0], syscall.SIGKILL)
	f.signal(f.nodes[1], syscall.SIGKILL)
	f.start(f.nodes[:2]...)
	f.ready(f.nodes...)
	settled(t, f, 2*time.Minute)
	legacy.check(t, f)
	for _, c := range clients {
		c.visit(t, f.nodes)
	}
	kept := max(format, 2)
	for i, want := range []int{kept, 3, 3, kept} {
		if got := formatOf(t, f.nodes[i]); got != want {
			t.Errorf("the directory of %s now has format %d, want %d", f.nodes[i].name, got, want)
		}
	}
}

func formatOf(t *testing.T, p *process) int {
	t.Helper()
	var marker struct{ Format int }
	b, err := os.ReadFile(filepath.Join(p.dir, "dunlin.json"))
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(b, &marker); err != nil {
		t.Fatal(err)
	}
	return marker.Format
}

// legacy is what clients know of data that an earlier program stored.
type legacy struct {
	values           map[string]string // by path
	siblings, gone   string            // contexts
	bucketProperties string
}

// bequeath stores some of each kind of data. The last node is killed before the end, so that the others hold hints for it.
func bequeath(t *testing.T, f *flock) *legacy {
	t.Helper()
	l := &legacy{values: map[string]string{"/kv/data/empty": "", "/kv/data/large": strings.Repeat("large ", 150_000)}}
	a, b, last := f.nodes[0], f.nodes[1], f.nodes[3]
	want(t, 200, "PUT", a.url("/buckets/latest"), `{"conflict":"lww","ttl":"24h"}`)
	l.bucketProperties = want(t, 200, "GET", b.url("/buckets/latest"), "").body
	for i := range 100 {
		l.values[fmt.Sprintf("/kv/data/%03d", i)] = strings.Repeat(fmt.Sprint(i, " "), 1+i*i)
		l.values[fmt.Sprintf("/kv/latest/%03d", i)] = fmt.Sprint(i)
	}
	l.values["/kv/data/noise"] = noise("legacy", 3000) // format 3 compresses the other long values
	for path, v := range l.values {
		want(t, 204, "PUT", a.url(path+"?w=all"), v)
	}

	base := want(t, 204, "PUT", a.url("/kv/odd/siblings"), "base").context()
	want(t, 204, "PUT", a.url("/kv/odd/siblings"), "one", "Dunlin-Context", base)
	want(t, 204, "PUT", b.url("/kv/odd/siblings"), "two", "Dunlin-Context", base)
	l.siblings = want(t, 300, "GET", b.url("/kv/odd/siblings"), "").context()
	want(t, 204, "PUT", a.url("/kv/odd/gone"), "gone")
	l.gone = want(t, 204, "DELETE", b.url("/kv/odd/gone"), "").context()
	first := want(t, 204, "PUT", a.url("/kv/odd/replaced"), "first", "Idempotency-Key", "first")
	want(t, 204, "PUT", b.url("/kv/odd/replaced"), "second", "Dunlin-Context", first.context())

	f.signal(last, syscall.SIGKILL)
	for i := range 50 {
		path := fmt.Sprintf("/kv/data/late%d", i)
		l.values[path] = fmt.Sprint("late ", i)
		want(t, 204, "PUT", a.url(path+"?w=all"), l.values[path])
	}
	hints := 0
	for _, p := range f.nodes[:3] {
		var doc struct{ Hints int }
		if err := fetch(t, p.url("/cluster/handoff"), &doc); err != nil {
			t.Fatal(err)
		}
		hints += doc.Hints
	}
	if hints == 0 {
		t.Error("no node holds a hint")
	}
	return l
}

// check reads all of it, and goes on with the contexts and keys of requests that the earlier program has seen.
func (l *legacy) check(t *testing.T, f *flock) {
	t.Helper()
	node := 0
	next := func() *process {
		node++
		return f.nodes[node%len(f.nodes)]
	}
	for path, v := range l.values {
		if got := want(t, 200, "GET", next().url(path+"?r=all"), "").body; got != v {
			t.Errorf("%s: %.40q of %d bytes, want %.40q of %d", path, got, len(got), v, len(v))
		}
	}
	if got := want(t, 200, "GET", next().url("/buckets/latest"), "").body; got != l.bucketProperties {
		t.Errorf("properties %s, were %s", got, l.bucketProperties)
	}
	if got, _ := want(t, 300, "GET", next().url("/kv/odd/siblings?r=all"), "").siblings(t); !slices.Equal(got, []string{"one", "two"}) {
		t.Errorf("siblings %q", got)
	}
	want(t, 204, "PUT", next().url("/kv/odd/siblings"), "merged", "Dunlin-Context", l.siblings)
	if got := want(t, 200, "GET", next().url("/kv/odd/siblings?r=all"), "").body; got != "merged" {
		t.Errorf("reconciled to %q", got)
	}
	want(t, 404, "GET", next().url("/kv/odd/gone?r=all"), "")
	want(t, 204, "PUT", next().url("/kv/odd/gone"), "back", "Dunlin-Context", l.gone)
	if got := want(t, 200, "GET", next().url("/kv/odd/gone?r=all"), "").body; got != "back" {
		t.Errorf("written after its delete: %q", got)
	}
	want(t, 204, "PUT", next().url("/kv/odd/replaced"), "first", "Idempotency-Key", "first")
	if got := want(t, 200, "GET", next().url("/kv/odd/replaced?r=all"), "").body; got != "second" {
		t.Errorf("a write that was sent again brought back %q", got)
	}
}
