package feed

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/dunlindb/dunlin/internal/catalog/buckets"
	"github.com/dunlindb/dunlin/internal/kv"
	"github.com/dunlindb/dunlin/internal/kv/watch"
	"github.com/dunlindb/dunlin/internal/model/quorum"
	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/internal/proof/peernet"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// member is a node with a fake store. Only the first three have copies, each of all keys of bucket b.
type member struct {
	*Service
	watch    *watch.Service
	copies   map[string]int // a key's version; an even one is a delete
	log      []logged
	refusal  error // of each scan
	owes     bool
	behind   bool          // its log has not noted the newest epoch
	down     bool          // and the others know it
	silent   bool          // and the others do not know it
	older    bool          // it pins nothing, as release 0.4
	delay    time.Duration // of each call to it
	clock    time.Duration // ahead
	pinned   int
	scans    int
	lastScan replica.LogScan
	scanned  func() // runs once, after the snapshot of a scan
}

type logged struct {
	key string // "": a later entry has replaced this one
	at  time.Time
}

// world is the members n1, n2, …, in virtual time. A test changes it only while no page is under way, or holds mu.
type world struct {
	t        *testing.T
	mu       sync.Mutex
	members  []*member
	epochs   *ring.Epochs
	props    buckets.Properties
	failing  map[string]error // reads, by key
	size     int              // of each value
	reads    []kv.Read
	replace  bool  // an entry replaces the key's earlier ones
	expiry   int64 // of each value
	dropped  vclock.Stamp
	readTime time.Duration
	listed   func() // runs once, after a listing
}

func idOf(i int) ring.NodeID { return ring.NodeID{byte(i + 1)} }

// inWorld runs a test with seven nodes, of which the first three are members.
func inWorld(t *testing.T, test func(*testing.T, *world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, props: buckets.Properties{Changes: buckets.MinChanges}, failing: map[string]error{}}
		w.setEpochs(nil, layoutOf(1, 3))
		net := peernet.New(peernet.Options{
			Handler: func(c peernet.Call) peer.Handler {
				m := w.members[c.To[0]-1]
				if c.Endpoint == endpointScan {
					return m.Handlers()[c.Endpoint]
				}
				return m.watch.Handlers()[c.Endpoint]
			},
			Fault: func(c peernet.Call) peernet.Fault {
				w.mu.Lock()
				defer w.mu.Unlock()
				m := w.members[c.To[0]-1]
				return peernet.Fault{Lost: m.silent || m.down, Delay: m.delay}
			},
		})
		for i := range 7 {
			w.members = append(w.members, w.newMember(idOf(i), net.Caller(idOf(i))))
		}
		test(t, w)
		for _, m := range w.members {
			m.watch.Close()
		}
		net.Close()
		time.Sleep(time.Minute) // the watches end
	})
}

func (w *world) newMember(id ring.NodeID, c peer.Caller) *member {
	m, epochs := &member{copies: map[string]int{}}, func() *ring.Epochs { return w.epochs }
	var err error
	m.watch, err = watch.New(watch.Deps{Self: id, Peers: c, Epochs: epochs, MaxWaiters: 2000, Registry: prometheus.NewRegistry()})
	if err != nil {
		w.t.Fatal(err)
	}
	m.Service = New(Deps{
		Self: id, Keys: w, Peers: peers{c, w}, Watch: m.watch, Epochs: epochs,
		Now:        func() time.Time { return time.Now().Add(m.clock) },
		Dropped:    func(_ context.Context, _ string, s vclock.Stamp) bool { return w.dropped != 0 && w.dropped >= s },
		ScanLog:    func(_ context.Context, q replica.LogScan) (replica.LogPage, error) { return w.scan(m, q) },
		Ready:      func() error { return nil },
		Properties: func(string) buckets.Properties { return w.props },
	})
	return m
}

// layoutOf has regions r1, r2, … of so many members.
func layoutOf(epoch uint64, sizes ...int) ring.Layout {
	l := ring.Layout{Epoch: epoch, Cluster: "test", ClusterID: [16]byte{9}, Partitions: 16, N: 3}
	for region, size := range sizes {
		for range size {
			i := len(l.Members)
			l.Members = append(l.Members, ring.Member{ID: idOf(i), Name: fmt.Sprint("n", i+1), Weight: 1, Region: fmt.Sprint("r", region+1)})
		}
	}
	return l
}

func (w *world) setEpochs(removed []ring.NodeID, layouts ...ring.Layout) {
	w.t.Helper()
	var rings []*ring.Ring
	for _, l := range layouts {
		r, err := ring.New(l, l.N)
		if err != nil {
			w.t.Fatal(err)
		}
		rings = append(rings, r)
	}
	var err error
	if w.epochs, err = ring.NewEpochs(rings, layouts[0].Epoch, removed); err != nil {
		w.t.Fatal(err)
	}
}

type peers struct {
	peer.Caller
	w *world
}

func (p peers) Alive(id ring.NodeID) bool { return !p.w.members[id[0]-1].down }

func (p peers) Trusted(ring.NodeID) bool { return true }

func (p peers) CallWhileAlive(ctx context.Context, to ring.NodeID, endpoint string, body []byte) ([]byte, error) {
	return p.Call(ctx, to, endpoint, body)
}

func (w *world) scan(m *member, q replica.LogScan) (replica.LogPage, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	m.scans, m.lastScan = m.scans+1, q
	last := uint64(len(m.log))
	p := replica.LogPage{
		Next: replica.LogPosition{Run: 7, Number: last, Seen: last}, Owes: m.owes,
		Oldest: w.epochs.Base().Epoch(), Newest: w.epochs.Newest().Epoch(),
	}
	if p.Pinned = q.Pin && !m.older; p.Pinned {
		m.pinned = len(m.log)
	}
	if q.Ahead {
		q.Limit = replica.MaxLogAhead
	}
	if m.behind {
		p.Oldest--
	}
	for n := q.From.Number; n < last && !q.End && !p.More; n++ {
		switch e := m.log[n]; {
		case e.key == "" || !strings.HasPrefix(e.key, q.Prefix) || q.From.Run == 0 && e.at.UnixMilli() < q.Since:
		case len(p.Entries) == q.Limit:
			p.Next.Number, p.More = n, true
		default:
			p.Entries = append(p.Entries, replica.LogEntry{Number: n + 1, Key: e.key})
		}
	}
	w.runOnce(&m.scanned)
	return p, m.refusal
}

func (w *world) runOnce(hook *func()) {
	if f := *hook; f != nil {
		*hook = nil
		w.mu.Unlock()
		defer w.mu.Lock()
		f()
	}
}

// write gives some members a version of a key.
func (w *world) write(key string, version int, to ...int) {
	w.mu.Lock()
	for _, i := range to {
		m := w.members[i]
		if version > m.copies[key] {
			for n := m.pinned; w.replace && n < len(m.log); n++ {
				if m.log[n].key == key {
					m.log[n].key = ""
				}
			}
			m.copies[key], m.log = version, append(m.log, logged{key, time.Now()})
		}
	}
	w.mu.Unlock()
	for _, i := range to {
		w.members[i].watch.Logged("b", key)
	}
}

// oldest returns the oldest version that a read may show.
func (w *world) oldest(key string, o kv.ReadOptions) int {
	var versions []int
	for _, m := range w.members[:3] {
		versions = append(versions, m.copies[key])
	}
	slices.Sort(versions)
	if o.Sloppy || o.PR == 0 { // it may make do with one replica
		return versions[0]
	}
	return versions[quorum.Count(o.R.Level, 3)-1]
}

func (w *world) Read(_ context.Context, r kv.Read) (res kv.Result, err error) {
	time.Sleep(w.readTime)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.reads = append(w.reads, r)
	version := w.oldest(r.Key, r.ReadOptions)
	expired := w.expiry != 0 && w.expiry <= w.members[0].deps.Now().UnixMilli()
	if res.Version = fmt.Sprint(version); version%2 == 1 && !expired {
		res.Live = []vclock.Sibling{{Value: make([]byte, w.size), Expiry: w.expiry}}
	}
	return res, w.failing[r.Key]
}

func (w *world) List(_ context.Context, l kv.Listing) (p kv.Page, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	all := maps.Clone(w.members[0].copies)
	maps.Copy(all, w.members[1].copies)
	for _, key := range slices.Sorted(maps.Keys(all)) {
		if key > l.After && strings.HasPrefix(key, l.Prefix) && w.oldest(key, l.ReadOptions)%2 == 1 {
			p.Keys = append(p.Keys, key)
		}
	}
	if len(p.Keys) > l.Limit {
		p.Keys, p.Next = p.Keys[:l.Limit], p.Keys[l.Limit-1]
	}
	w.runOnce(&w.listed)
	return p, nil
}

// follower keeps a copy of bucket b.
type follower struct {
	Request
	w    *world
	node int
	last Page
	copy map[string]string // versions
}

func (w *world) follower(cursor string) *follower {
	return &follower{Request: Request{Bucket: "b", Cursor: cursor, Limit: 100, Timeout: 5 * time.Second}, w: w, copy: map[string]string{}}
}

// caughtUp returns a follower whose last page was complete.
func (w *world) caughtUp() *follower {
	f := w.follower("")
	if p := f.catchUp(); !p.Complete {
		w.t.Fatalf("not complete: %+v", p)
	}
	return f
}

func (f *follower) try() (Page, error) {
	ctx, cancel := context.WithTimeout(f.w.t.Context(), f.Timeout)
	defer cancel()
	p, err := f.w.members[f.node].Page(ctx, f.Request)
	if err != nil {
		return p, err
	}
	if len(p.Events) > f.Limit {
		f.w.t.Errorf("%d events with the limit %d", len(p.Events), f.Limit)
	}
	for _, e := range p.Events {
		if f.copy[e.Key] = e.Version; !e.Found() {
			delete(f.copy, e.Key)
		}
	}
	f.Cursor, f.last = p.Cursor, p
	return p, nil
}

func (f *follower) next() Page {
	f.w.t.Helper()
	p, err := f.try()
	if err != nil {
		f.w.t.Fatal(err)
	}
	return p
}

// catchUp returns the first page without More.
func (f *follower) catchUp() Page {
	f.w.t.Helper()
	for range 1000 {
		if p := f.next(); !p.More {
			return p
		}
	}
	f.w.t.Fatal("the pages do not end")
	return Page{}
}

func (f *follower) want(copy string) {
	f.w.t.Helper()
	if got := fmt.Sprint(f.copy); got != "map["+copy+"]" {
		f.w.t.Errorf("the follower has %s, want %s", got, copy)
	}
}
