// Package budget bounds the bytes that the requests of a node hold at once. DESIGN.md has the rules and their reasons.
//
// A request holds its bytes by a Claim. While claims wait, the budget closes the clients that have stalled longest (stall.go).
// The package must not know HTTP, or what the bytes are for.
//
// Invariant: of the claims that hold bytes and wait for more, one always goes on.
//
// Goroutines: a timer, while claims wait.
package budget

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sort"
	"sync"
	"time"
)

const (
	// Tiny is the size up to which a claim never waits. The caller bounds the number of such claims.
	Tiny = 32 << 10
	// small is the size up to which a claim may use the reserve.
	small = 512 << 10
)

// For returns the limit of the budget of a process whose heap may have so many bytes. The rest is for the store, for
// connections and for garbage.
func For(heap int64) int { return int(min(max(heap/4, 32<<20), math.MaxInt/2)) }

// Budget is a number of bytes that claims share. It is safe for concurrent use.
type Budget struct {
	limit   int
	reserve int // the part of limit that only small claims get

	mu        sync.Mutex
	used      int
	usedSmall int // the part of used that small claims hold
	owners    owners
	holders   map[*Claim]struct{}
	queue     []*waiter // by the rounds of their claims, and then by the tickets
	round     uint64    // the highest round that was granted in its order
	tickets   uint64
	overdrawn *Claim      // the claim that may exceed the limit; nil: none
	sweep     *time.Timer // nil: closeStalled is not due
	waits     int
	closed    int
}

type waiter struct {
	claim   *Claim
	n       int
	extends bool
	granted chan struct{}
}

// New returns a budget of limit bytes.
func New(limit int) *Budget {
	return &Budget{limit: limit, reserve: limit / 8, owners: newOwners(limit / 8), holders: map[*Claim]struct{}{}}
}

// Stats are the figures of a budget at one moment.
type Stats struct {
	Limit, Used int // bytes
	Waiting     int // claims that wait now
	Waits       int // waits so far
	Closed      int // stalled clients that were closed so far
}

// Stats returns the present figures.
func (b *Budget) Stats() Stats {
	b.mu.Lock()
	defer b.mu.Unlock()
	return Stats{Limit: b.limit, Used: b.used, Waiting: len(b.queue), Waits: b.waits, Closed: b.closed}
}

// Claim is the bytes that one piece of work holds. Each method takes the new total. One goroutine at a time may use a claim, and
// nobody may copy a claim that holds bytes.
type Claim struct {
	budget *Budget
	client *Client
	owner  string
	round  uint64 // an owner has one new waiter in each round
	ticket uint64 // drawn when the empty claim asked for bytes
	n      int
}

// Claim returns an empty claim. The budget may close the client to get the claim's bytes back. client may be nil.
func (b *Budget) Claim(client *Client) Claim { return Claim{budget: b, client: client} }

// Budget returns the budget of the claim.
func (c *Claim) Budget() *Budget { return c.budget }

// SetOwner names the party that the claim is for. Each owner has a share, and waiting claims of different owners take turns.
func (c *Claim) SetOwner(owner string) {
	if b := c.budget; c.n > 0 {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.owners.add(c.owner, -c.n)
		b.owners.add(owner, c.n)
	}
	c.owner = owner
}

// Owner returns what SetOwner has set.
func (c *Claim) Owner() string { return c.owner }

// Bytes returns what the claim holds.
func (c *Claim) Bytes() int { return c.n }

// Release gives all bytes back. The claim may be used again.
func (c *Claim) Release() { c.Set(0) }

// Set makes the claim hold n bytes, even beyond the limit. It is for giving bytes back, and for bytes that the caller cannot drop.
func (c *Claim) Set(n int) { c.setIf(n, func() bool { return true }) }

// Try makes the claim hold n bytes if that needs no wait, and reports whether it did.
func (c *Claim) Try(n int) bool {
	b := c.budget
	return c.setIf(n, func() bool { return n <= Tiny || b.passes(c, n, b.reserve) || len(b.queue) == 0 && b.fits(c, n) })
}

// TrySpare is Try for bytes that the caller can do without. If others hold bytes, it leaves half of the budget to them.
func (c *Claim) TrySpare(n int) bool {
	b := c.budget
	return c.setIf(n, func() bool {
		others := b.used - c.n
		return b.passes(c, n, b.reserve/2) || len(b.queue) == 0 && (others+n <= b.limit/2 || others == 0 && n <= b.limit-b.reserve)
	})
}

func (c *Claim) setIf(n int, mayGrow func() bool) bool {
	if n == c.n {
		return true
	}
	b := c.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	if n > c.n && !mayGrow() {
		return false
	}
	b.drawTicket(c)
	b.set(c, n)
	b.grant()
	return true
}

// Wait makes the claim hold n bytes. If they are not free, the claim gives back what it holds and waits for its turn. The only error
// is that of ctx.
func (c *Claim) Wait(ctx context.Context, n int) error {
	if c.Try(n) {
		return nil
	}
	c.Release()
	return c.wait(ctx, n, false)
}

// Extend is Wait for work that has begun. The claim keeps what it holds, and its place before younger claims. Afterwards the caller
// must be able to release the claim without waiting for any other claim.
func (c *Claim) Extend(ctx context.Context, n int) error {
	if c.Try(n) {
		return nil
	}
	return c.wait(ctx, n, true)
}

func (c *Claim) wait(ctx context.Context, n int, extends bool) error {
	b, w := c.budget, &waiter{c, n, extends, make(chan struct{})}
	b.mu.Lock()
	b.drawTicket(c)
	if c.n == 0 {
		c.round = b.nextRound(c.owner)
	}
	at := sort.Search(len(b.queue), func(i int) bool {
		other := b.queue[i].claim
		return cmp.Or(cmp.Compare(other.round, c.round), cmp.Compare(other.ticket, c.ticket)) > 0
	})
	b.queue = slices.Insert(b.queue, at, w)
	if b.grant(); c.n != n {
		b.waits++
		b.scheduleSweep()
	}
	b.mu.Unlock()
	select {
	case <-w.granted:
		return nil
	case <-ctx.Done():
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	i := slices.Index(b.queue, w)
	if i < 0 {
		return nil // granted meanwhile
	}
	b.queue = slices.Delete(b.queue, i, i+1)
	b.grant()
	return ctx.Err()
}

func (b *Budget) drawTicket(c *Claim) {
	if c.n == 0 {
		b.tickets++
		c.round, c.ticket = b.round, b.tickets
	}
}

// nextRound returns the round behind all waiters of an owner.
func (b *Budget) nextRound(owner string) uint64 {
	for _, w := range slices.Backward(b.queue) {
		if w.claim.owner == owner {
			return max(w.claim.round, b.round) + 1
		}
	}
	return b.round + 1
}

// fits reports whether c may grow to n bytes outside of the reserve. Half of the budget is room enough for a claim of any size.
func (b *Budget) fits(c *Claim, n int) bool {
	others := b.used - c.n - min(b.usedSmall-ifSmall(c.n), b.reserve)
	return others+min(n, b.limit/2) <= b.limit-b.reserve
}

// passes reports whether c may grow to n bytes ahead of the waiters. Either n is small and all small claims stay within room, or the
// claim's owner stays within its share.
func (b *Budget) passes(c *Claim, n, room int) bool {
	more := n - c.n
	return n <= small && b.usedSmall+more <= room || b.owners.withinShare(c.owner, more) && b.used+more <= b.limit+b.owners.room()
}

func ifSmall(n int) int {
	if n > small {
		return 0
	}
	return n
}

func (b *Budget) set(c *Claim, n int) {
	if n == 0 {
		delete(b.holders, c)
	} else if c.n == 0 {
		b.holders[c] = struct{}{}
	}
	if n <= Tiny && b.overdrawn == c {
		b.overdrawn = nil
	}
	b.used += n - c.n
	b.owners.add(c.owner, n-c.n)
	b.usedSmall += ifSmall(n) - ifSmall(c.n)
	c.n = n
}

// grant ends the waits that can end.
func (b *Budget) grant() {
	first := true // no earlier waiter is left
	b.queue = slices.DeleteFunc(b.queue, func(w *waiter) bool {
		switch {
		case first && b.fits(w.claim, w.n), b.passes(w.claim, w.n, b.reserve):
		case w.extends && (b.overdrawn == nil || b.overdrawn == w.claim):
			b.overdrawn = w.claim
		default:
			first = false
			return false
		}
		if first {
			b.round = max(b.round, w.claim.round)
		}
		b.set(w.claim, w.n)
		close(w.granted)
		return true
	})
}
