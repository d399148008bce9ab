package e2e

import (
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/checker"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/internal/proof/torture"
	"github.com/dunlindb/dunlin/internal/proof/workload"
)

// An operator replaces the program of the latest release by this one, node after node, while clients work. One node goes back
// to the release for a while. A new node joins the mixed cluster and leaves it later. Nothing acknowledged is lost, nothing
// deleted comes back, and no request fails. Tokens, sessions and contexts of either program work on all nodes, and so do typed
// and strong keys, a counter with settled receipts, and the cursors of a feed.
func TestRollingUpgrade(t *testing.T) {
	heavy(t)
	upgradeAndGoBack(t, released)
}

// Release 0.4 writes data format 2. The node that joins has format 3.
func TestRollingUpgradeFromTheFourthRelease(t *testing.T) {
	heavy(t)
	upgradeAndGoBack(t, fourthRelease)
}

// Release 0.3 has typed and strong keys, but no feeds and no settled counters.
func TestRollingUpgradeFromTheThirdRelease(t *testing.T) {
	heavy(t)
	upgradeAndGoBack(t, thirdRelease)
}

// upgradeAndGoBack upgrades from a release that knows types and strong buckets.
func upgradeAndGoBack(t *testing.T, commit string) {
	u := beginUpgrade(t, commit)
	u.replace(u.nodes[2], binary)
	u.replace(u.nodes[0], release(t, commit))
	u.leave(u.nodes[3], u.nodes[0])
	u.replace(u.nodes[0], binary)
	u.awaitOlder(0)
	u.judge()
}

// Release 0.2 knows no types. A bucket gets one only when all nodes know types, and its counter stays exact while a node runs the
// release again.
func TestRollingUpgradeFromTheSecondRelease(t *testing.T) {
	heavy(t)
	upgradeToTypes(t, secondRelease)
}

// Nodes of the first release have the secret, too, but cannot encrypt. They drop forwarded requests when they stop.
func TestRollingUpgradeFromTheFirstRelease(t *testing.T) {
	heavy(t)
	upgradeToTypes(t, firstRelease)
}

// beginUpgrade returns a cluster in which only n3 still runs the release. n4 has joined during the upgrade.
func beginUpgrade(t *testing.T, commit string) *upgrade {
	older := release(t, commit)
	f := newFlock(t, 4)
	f.founders(3)
	for _, p := range f.nodes {
		p.program = older
		p.env = append(p.env, "DUNLIN_SECRET="+upgradeSecret)
	}
	f.nodes[3].program = binary
	f.start(f.nodes[:3]...)
	f.ready(f.nodes[:3]...)
	var visitors []visitor
	var counter *settledCounter
	if since(fourthRelease, commit) { // before the workload, which would slow down the counter's many writes
		counter = newSettledCounter(t, f.nodes[:3])
		visitors = []visitor{counter, newFollowedBucket(t, f.nodes[:3])}
	}
	if since(fifthRelease, commit) {
		visitors = append(visitors, newStrictQuota(t, f.nodes[:3]))
	}
	u := startUpgrade(f, commit, f.nodes[:3]...)
	if commit != firstRelease {
		u.regular = newRegular(t, f.nodes[0])
	}
	if since(thirdRelease, commit) {
		u.visitors = append(visitors, newKeepsakes(t, f, f.nodes[:3]))
	}
	u.work("all nodes run the release")
	u.stop(f.nodes[0])
	if counter != nil {
		counter.checkFormat(t, f.nodes[0])
	}
	u.restart(f.nodes[0], binary)
	if got := formatOf(t, f.nodes[0]); got != newFormat(commit) {
		t.Errorf("the upgraded directory has format %d, want %d", got, newFormat(commit))
	}
	f.start(f.nodes[3])
	f.ready(f.nodes[3])
	f.settledAt(4, f.nodes...)
	u.admit(f.nodes[3])
	u.work("a new node has joined")
	u.replace(f.nodes[1], binary)
	return u
}

// upgradeToTypes upgrades from a release that knows neither types nor strong buckets.
func upgradeToTypes(t *testing.T, commit string) {
	u := beginUpgrade(t, commit)
	f, older := u.flock, release(t, commit)
	u.awaitOlder(1)
	u.typeIsRefused("n3")
	if refusal := expect(t, http.StatusConflict, "PUT", f.nodes[0].url("/buckets/locks"), `{"consistency":"strong"}`); !strings.Contains(refusal, " n3 first") {
		t.Errorf("the refusal of a strong bucket does not name just n3: %s", refusal)
	}
	u.replace(f.nodes[2], binary)
	u.awaitOlder(0)
	if u.regular != nil {
		u.regular.rereadAt = f.nodes[1] // the release cannot read the packed context that the client holds
	}
	expect(t, http.StatusOK, "PUT", f.nodes[0].url("/buckets/views"), `{"type":"counter"}`)
	u.count(4, f.nodes...)
	u.replace(f.nodes[0], older)
	u.awaitOlder(1)
	u.count(7, f.nodes[1:]...)
	u.leave(f.nodes[3], f.nodes[0])
	u.replace(f.nodes[0], binary)
	u.awaitOlder(0)
	u.count(10, u.nodes...)
	u.judge()
}

// visitor is a client that checks and changes its data through each running node.
type visitor interface {
	visit(t *testing.T, nodes []*process)
}

// upgrade is a cluster whose programs are replaced while clients work.
type upgrade struct {
	*flock
	away       map[string]*atomic.Bool // by the HTTP address of a node: clients are told to leave it alone
	rolledBack [2]string               // the HTTP addresses of n1 and n2, if the release cannot read packed contexts
	history    checker.History
	workload   *workload.Workload // many clients that share keys
	diary      *diary             // a few that know exactly what there must be
	regular    *regular           // nil: the older program is the first release, which has no users and no sessions
	visitors   []visitor          // clients of typed keys, strong keys and feeds, if the older program has those
	stops      atomic.Int64       // of nodes of the first release, begun and ended: odd while one stops

	mu       sync.Mutex
	failures []string
}

func startUpgrade(f *flock, commit string, nodes ...*process) *upgrade {
	u := &upgrade{flock: f, away: map[string]*atomic.Bool{}, history: checker.History{Title: "a rolling upgrade", Options: checker.Options{N: 3}}}
	if !since(thirdRelease, commit) {
		u.rolledBack = [2]string{f.nodes[0].http, f.nodes[1].http}
	}
	at := reachable(f.nodes)
	for i, p := range f.nodes {
		u.away[p.http] = new(atomic.Bool)
		u.away[p.http].Store(!slices.Contains(nodes, p))
		at[i].Out = u.away[p.http].Load
	}
	u.workload = workload.Start(workload.Options{
		Nodes: at, Clients: 12, Keys: 64, Bucket: "workload", N: 3, StrictR: 2, StrictW: 2, Once: 20, ValueSize: 2000,
		Pause: 20 * time.Millisecond, Timeout: 30 * time.Second, Client: func(int) *http.Client { return u.client() },
	}, &u.history)
	u.diary = startDiary(u, at, 4)
	f.t.Cleanup(u.finish) // before the nodes end
	return u
}

func (u *upgrade) finish() {
	u.workload.Finish()
	u.diary.finish()
}

func (u *upgrade) fail(format string, args ...any) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.failures = append(u.failures, fmt.Sprintf(format, args...))
}

// client returns a client that reports each answer that a healthy cluster would not give.
func (u *upgrade) client() *http.Client {
	return &http.Client{Timeout: time.Minute, Transport: &witness{labTransport(), u}}
}

type witness struct {
	*http.Transport
	u *upgrade
}

func (w *witness) RoundTrip(req *http.Request) (*http.Response, error) {
	req = w.u.aroundRollback(req)
	stops := w.u.stops.Load()
	resp, err := w.Transport.RoundTrip(req)
	if w.u.away[req.URL.Host].Load() || w.u.dropped(stops) {
		return resp, err // the node was told to stop after it was chosen: the client asks another one
	}
	if err != nil {
		w.u.fail("%s %s: %v", req.Method, req.URL, err)
		return resp, err
	}
	if resp.StatusCode >= http.StatusInternalServerError {
		body, _ := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		resp.Body = io.NopCloser(strings.NewReader(string(body)))
		w.u.fail("%s %s: %d %.500s", req.Method, req.URL, resp.StatusCode, body)
	}
	return resp, err
}

// aroundRollback sends a request with a packed context to n2, if it was for n1. That node is put back to the release for a while,
// and would answer 400. A real client would read the key again; the workload keeps old contexts on purpose.
func (u *upgrade) aroundRollback(req *http.Request) *http.Request {
	token, _ := base64.RawURLEncoding.DecodeString(req.Header.Get("Dunlin-Context"))
	if len(token) == 0 || token[0] != 2 || req.URL.Host != u.rolledBack[0] {
		return req
	}
	req = req.Clone(req.Context())
	req.URL.Host = u.rolledBack[1]
	return req
}

// dropped reports whether a request may have been forwarded to a node of the first release that stopped: stops is from before it.
func (u *upgrade) dropped(stops int64) bool { return stops%2 == 1 || u.stops.Load() != stops }

func (u *upgrade) admit(p *process) { u.away[p.http].Store(false) }

// work waits until the clients have done a good number of operations.
func (u *upgrade) work(when string) {
	u.t.Helper()
	done := func() (operations int, pages int64) {
		for _, n := range u.workload.Counts() {
			operations += n
		}
		return operations, u.diary.pages.Load()
	}
	operations, pages := done()
	poll.Eventually(u.t, 2*time.Minute, when+": clients worked on", func() error {
		if o, p := done(); o < operations+400 || p < pages+40 {
			return fmt.Errorf("%d operations and %d pages since %d and %d; failures: %q", o, p, operations, pages, u.seen())
		}
		return nil
	})
	o, p := done()
	u.t.Logf("%s: %d operations, %d pages of diaries", when, o-operations, p-pages)
}

func (u *upgrade) seen() []string {
	u.mu.Lock()
	defer u.mu.Unlock()
	return slices.Clone(u.failures[:min(len(u.failures), 5)])
}

// replace stops a node and starts it with another program.
func (u *upgrade) replace(p *process, program string) {
	u.t.Helper()
	u.stop(p)
	u.restart(p, program)
}

// restart lets the clients work without a stopped node, and then starts it with the program.
func (u *upgrade) restart(p *process, program string) {
	u.t.Helper()
	u.work(p.name + " is away")
	for _, v := range u.visitors {
		v.visit(u.t, u.nodes)
	}
	p.program = program
	u.start(p)
	u.ready(p)
	poll.Ready(u.t, time.Minute, "all nodes know that "+p.name+" is back", func() error { return allAlive(u.t, u.nodes) })
	u.admit(p)
	u.work(p.name + " is back")
	if u.regular != nil {
		u.regular.visit(u.t, u.nodes)
	}
	for _, v := range u.visitors {
		v.visit(u.t, u.nodes)
	}
}

// allAlive returns an error if a running node takes a member for dead.
func allAlive(t *testing.T, nodes []*process) error {
	for _, o := range nodes {
		if o.Process == nil {
			continue
		}
		var doc struct {
			Members []struct {
				Name  string
				Alive bool
			}
		}
		if err := fetch(t, o.url("/cluster/members"), &doc); err != nil {
			return err
		}
		for _, m := range doc.Members {
			if !m.Alive {
				return fmt.Errorf("%s takes %s for dead", o.name, m.Name)
			}
		}
	}
	return nil
}

func (u *upgrade) stop(p *process) {
	u.t.Helper()
	u.away[p.http].Store(true)
	if p.program != binary && u.regular == nil {
		u.stops.Add(1)
		defer u.stops.Add(1)
	}
	u.signal(p, syscall.SIGTERM)
}

// leave has a node of this program leave the cluster, as the last one, by a request to another node.
func (u *upgrade) leave(p, asked *process) {
	u.t.Helper()
	u.away[p.http].Store(true)
	expect(u.t, http.StatusAccepted, "POST", asked.url("/cluster/leave/"+p.name), "")
	u.settledAt(len(u.nodes)-1, u.nodes[:len(u.nodes)-1]...)
	u.signal(p, syscall.SIGTERM)
	u.nodes = u.nodes[:len(u.nodes)-1]
	u.work(p.name + " has left")
}

// awaitOlder waits until all nodes of this program count as many members with an older one.
func (u *upgrade) awaitOlder(members int) {
	u.t.Helper()
	line := fmt.Sprintf("\ndunlin_cluster_members_older %d\n", members)
	poll.Eventually(u.t, time.Minute, "nodes know each other's programs", func() error {
		for _, p := range u.nodes {
			_, metrics, err := try(u.t.Context(), "GET", p.url("/metrics"), "")
			if err != nil {
				return err
			}
			if p.program == binary && !strings.Contains(metrics, line) {
				return fmt.Errorf("%s does not say%s", p.name, line)
			}
		}
		return nil
	})
}

// judge lets the clients end and the cluster come to rest, and compares what is left with what the clients were told.
func (u *upgrade) judge() {
	u.t.Helper()
	u.finish()
	settled(u.t, u.flock, 2*time.Minute)
	u.workload.Conclude(http.DefaultClient)
	u.diary.check()
	for _, v := range u.history.Judge() {
		u.fail("%v", v)
	}
	u.failures = append(u.failures, torture.Deaths(u.text())...)
	report(u.t, 0, u.failures)
	u.t.Logf("%s", u.workload.Summary())
}
