package workload

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/checker"
)

// MaxIdempotent is how many writes with an Idempotency-Key a workload does to one key: a key remembers the last 64
// replaced ones, and past that a late retry is a new write.
const MaxIdempotent = 40

// Node is one node as clients reach it.
type Node struct {
	Name string
	URL  func() string // such as http://10.0.0.1:8000, which may change from one call to the next
	// Out: the node is no part of the cluster now, and clients know it; nil: it always is one.
	Out func() bool
	// Region is empty for all nodes, or for none.
	Region string
}

// Options of a Workload.
type Options struct {
	Nodes   []Node
	Client  func(id int) *http.Client // for the client of a number, which closes its idle connections in the end
	Clients int
	// TypedClients are further clients, who change counters, sets and documents in buckets of their own. At most Clients.
	TypedClients int
	// StrongClients are further clients, who use a strong bucket. At most Clients.
	StrongClients int
	// BatchClients are further clients, who read and write the keys of Clients in batches. At most Clients.
	BatchClients int
	// Callers are further clients, who send the requests of Dunlin's own clients. At most Clients.
	Callers int
	// NoHints promises that no hint counts toward a quorum. A caller's request is then strict unless its answer is degraded.
	NoHints bool
	// NoRestarts promises that all nodes keep their memory. Callers then repeat a request after any number of other writes.
	NoRestarts bool
	// ClockOffset is how far the clock that dates an Idempotency-Key is ahead.
	ClockOffset time.Duration

	Keys    int // of each bucket
	Bucket  string
	LWW     string        // another bucket, in which the last writer wins; empty: none
	Pause   time.Duration // between two operations of a client, on average
	Timeout time.Duration // of a request, as a parameter
	N       int           // replicas of a key
	// StrictR and StrictW are the quorums of strict requests, together more than N.
	StrictR, StrictW int
	// Words: strict requests name their quorums in words, which mean another number when a bucket gets another number of
	// replicas, of which it has at least two.
	Words bool
	// Least: requests that are not strict ask for one replica half of the time.
	Least bool
	// LeastW is the fewest replicas that a write asks for.
	LeastW int
	// NoRetries leaves out writes with an Idempotency-Key.
	NoRetries bool
	// Sessions gives every second client a session.
	Sessions bool
	// Once is how often, in percent, an operation concerns a key that is written once, and perhaps read or deleted
	// later: nothing else covers what is lost of it.
	Once int
	// MaxOnce bounds those keys; 0: 400.
	MaxOnce int
	// Wear is after how many operations a key is left alone and a new one takes its place, so that long runs do not meet
	// the limits of a key (see MaxIdempotent; a clock has 256 entries). 0: keys stay.
	Wear int
	// Churn is how often, in percent, such a key is deleted as soon as it was written.
	Churn int
	// Followed are the buckets that have a follower, and FollowPause is the average time between two of its pages.
	Followed    []string
	FollowPause time.Duration
	// ValueSize is about the size of the largest values.
	ValueSize int
	Seed      uint64
}

// Workload is the clients at work.
type Workload struct {
	opt     Options
	history *checker.History
	begin   time.Time
	stop    context.CancelFunc
	wg      sync.WaitGroup

	followers []*follower

	mu         sync.Mutex
	idempotent map[string]int // writes with an Idempotency-Key by key
	counts     map[string]int // operations by what came of them
	once       []place        // the keys that were written once
	slots      []slot         // the other keys
	typed      []slot         // the keys of typed clients; uses counts a key's names
	strong     []slot         // the keys of strong clients
	called     []slot         // the keys of callers; idempotent counts their uses
	sendings   map[Sending]int
	guests     []place // the keys of guests
	tried      int     // names for them
	guestUses  int
	guest      *http.Client  // of all guests; nil: there was none
	resting    int           // how many want the clients to rest
	resumed    chan struct{} // closed when nobody does any more
	waited     time.Duration // for nodes that could not be asked
}

// slot is a key after the other.
type slot struct{ generation, uses int }

// Start starts the clients.
func Start(opt Options, history *checker.History) *Workload {
	ctx, stop := context.WithCancel(context.Background())
	c := &Workload{opt: opt, history: history, begin: time.Now(), stop: stop, idempotent: map[string]int{}, counts: map[string]int{}, slots: make([]slot, opt.Keys)}
	if opt.TypedClients > 0 {
		c.typed = make([]slot, len(typeNames)*typedKeys)
	}
	if opt.StrongClients > 0 {
		c.strong = make([]slot, strongKeys)
	}
	if opt.Callers > 0 {
		c.called, c.sendings = make([]slot, callerSlots), map[Sending]int{}
	}
	for id := range opt.Callers {
		c.start(ctx, id, 11<<40+uint64(id), (*client).callerStep)
	}
	for id := range opt.Clients {
		c.start(ctx, id, uint64(id), (*client).step)
	}
	for id := range opt.BatchClients {
		c.start(ctx, id, 9<<40+uint64(id), (*client).batchStep)
	}
	for id := range opt.TypedClients {
		c.start(ctx, id, 1<<40+uint64(id), (*client).typedStep)
	}
	for id := range opt.StrongClients {
		c.start(ctx, id, 3<<40+uint64(id), (*client).strongStep)
	}
	c.startFollowers(ctx)
	return c
}

// start runs a client, which draws its choices from a stream of the seed, until ctx ends.
func (c *Workload) start(ctx context.Context, id int, stream uint64, step func(*client)) {
	one := &client{Workload: c, id: id, rnd: rand.New(rand.NewPCG(c.opt.Seed, stream)), memory: map[string]seen{}, versions: map[string]uint64{}, http: c.opt.Client(id)}
	if c.opt.Sessions && id%2 == 1 {
		one.session = "new"
	}
	c.wg.Go(func() {
		defer one.http.CloseIdleConnections()
		for ctx.Err() == nil {
			one.travel()
			step(one)
			one.rest(ctx)
			c.wait(ctx)
		}
	})
}

// Finish stops the clients when each has done its present operation.
func (c *Workload) Finish() {
	c.stop()
	c.wg.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.guest != nil {
		c.guest.CloseIdleConnections()
	}
}

// Since is the time of the workload, as its history has it.
func (c *Workload) Since() time.Duration { return time.Since(c.begin) }

func (c *Workload) count(what string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.counts[what]++
}

// keyedWrites returns how many writes of a key with an Idempotency-Key have begun.
func (c *Workload) keyedWrites(name string) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.idempotent[name]
}

// Counts tells how many operations there were, by what came of them.
func (c *Workload) Counts() map[string]int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.counts)
}

// Summary is Counts in words.
func (c *Workload) Summary() string {
	var words []string
	counts := c.Counts()
	for _, k := range slices.Sorted(maps.Keys(counts)) {
		words = append(words, fmt.Sprintf("%s %d", k, counts[k]))
	}
	return strings.Join(words, ", ")
}

// mayRetry reports whether another write with an Idempotency-Key keeps within what a key remembers of them.
func (c *Workload) mayRetry(key string) bool {
	return !c.opt.NoRetries && c.addKeyedWrite(key) <= MaxIdempotent
}

// addKeyedWrite counts a write with an Idempotency-Key, and returns its number among those of its key.
func (c *Workload) addKeyedWrite(key string) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.idempotent[key]++
	return c.idempotent[key]
}

// maxOnce is the default of Options.MaxOnce.
const maxOnce = 400

// use names the key of a number, which is used once more by that.
func (c *Workload) use(i int) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := &c.slots[i]
	if s.uses++; c.opt.Wear > 0 && s.uses > c.opt.Wear {
		s.generation, s.uses = s.generation+1, 1
	}
	return keyName(i, s.generation)
}

// Key names the key of a number, from 0 to Options.Keys - 1, as it is now.
func (c *Workload) Key(i int) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return keyName(i, c.slots[i].generation)
}

// newOnce makes a key that nobody has written; ok is false when there are enough.
func (c *Workload) newOnce(strict bool) (p place, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p = place{bucket: c.opt.Bucket, key: fmt.Sprintf("once%03d", len(c.once)), strict: strict}
	if len(c.once) == cmp.Or(c.opt.MaxOnce, maxOnce) {
		return p, false
	}
	c.once = append(c.once, p)
	return p, true
}

// Places names every bucket and key that the workload has used.
func (c *Workload) Places() (out [][2]string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, bucket := range c.opt.buckets() {
		for i, s := range c.slots {
			for generation := range s.generation + 1 {
				out = append(out, [2]string{bucket, keyName(i, generation)})
			}
		}
	}
	for _, p := range slices.Concat(c.once, c.guests) {
		out = append(out, [2]string{p.bucket, p.key})
	}
	return slices.Concat(out, c.typedPlaces(), c.callerPlaces())
}

func keyName(i, generation int) string {
	if generation == 0 {
		return fmt.Sprintf("k%03d", i)
	}
	return fmt.Sprintf("k%03d.%d", i, generation)
}

// nodes are those that are a part of the cluster now.
func (o Options) nodes() []Node {
	return slices.DeleteFunc(slices.Clone(o.Nodes), func(n Node) bool { return n.Out != nil && n.Out() })
}

// buckets lists the buckets of plain values.
func (o Options) buckets() []string {
	if o.LWW == "" {
		return []string{o.Bucket}
	}
	return []string{o.Bucket, o.LWW}
}
