package spread

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/ring"
)

// What nodes ask each other. The endpoints' names begin with those of the kind.
const (
	endpointPut    = "put"    // a record: take it in
	endpointDigest = "digest" // nothing: answers the digest of all records
	endpointAll    = "all"    // a name: answers the page of records after it
)

const (
	pullEvery   = 5 * time.Second
	firstPull   = 50 * time.Millisecond // between looks for a first peer
	callTimeout = 5 * time.Second
	maxAsked    = 16     // peers asked at once
	maxPages    = 10_000 // of one peer; more than there can be
)

// Handlers returns what answers the endpoints of the table.
func (t *Table[R]) Handlers() map[string]peer.Handler {
	return map[string]peer.Handler{
		t.kind.Endpoints + endpointPut:    t.handlePut,
		t.kind.Endpoints + endpointDigest: t.handleDigest,
		t.kind.Endpoints + endpointAll:    t.handleAll,
	}
}

func (t *Table[R]) handlePut(_ context.Context, _ ring.NodeID, body []byte) ([]byte, error) {
	r, err := t.kind.Parse(body)
	if err != nil {
		return nil, err
	}
	return nil, t.merge([]R{r})
}

func (t *Table[R]) handleDigest(_ context.Context, _ ring.NodeID, _ []byte) ([]byte, error) {
	d := t.Digest()
	return d[:], nil
}

func (t *Table[R]) handleAll(_ context.Context, from ring.NodeID, body []byte) ([]byte, error) {
	after, err := ParseAfter(body)
	if err != nil {
		return nil, err
	}
	return pageAfter(t.All(), after, func(r R) []byte { return t.bytesFor(from, r) }), nil
}

// bytesFor is what a peer can read of a record.
func (t *Table[R]) bytesFor(peer ring.NodeID, r R) []byte {
	if t.kind.For != nil {
		r = t.kind.For(peer, r)
	}
	return r.Bytes()
}

// push sends r to every live member and returns those that did not confirm, sorted. If members is given, the members that are down
// are among them.
func (t *Table[R]) push(ctx context.Context, r R, members func() []ring.NodeID) []ring.NodeID {
	ctx, cancel := context.WithTimeout(ctx, pushTimeout)
	defer cancel()
	live := t.deps.Alive()
	missing := t.Each(ctx, live, func(ctx context.Context, id ring.NodeID) error {
		_, err := t.deps.Peers.Call(ctx, id, t.kind.Endpoints+endpointPut, t.bytesFor(id, r))
		return err
	})
	if members == nil {
		return missing
	}
	for _, id := range members() {
		if !slices.Contains(live, id) {
			missing = append(missing, id)
		}
	}
	slices.SortFunc(missing, ring.NodeID.Compare)
	return missing
}

// Each calls ask for every peer, a few at once, and returns those for which it failed, sorted.
func (t *Table[R]) Each(ctx context.Context, peers []ring.NodeID, ask func(context.Context, ring.NodeID) error) []ring.NodeID {
	var mu sync.Mutex
	var failed []ring.NodeID
	var wg sync.WaitGroup
	slots := make(chan struct{}, maxAsked)
	for _, id := range peers {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			if err := ask(ctx, id); err != nil {
				t.deps.Log.Debug(t.kind.What+" not exchanged", "peer", id, "err", err)
				mu.Lock()
				defer mu.Unlock()
				failed = append(failed, id)
			}
		})
	}
	wg.Wait()
	slices.SortFunc(failed, ring.NodeID.Compare)
	return failed
}

// Sync takes in what the live peers hold, from as many as answer, and returns their number. A node does this once
// before it serves, to miss nothing that was changed while it was down. ctx bounds it.
func (t *Table[R]) Sync(ctx context.Context) int { return t.pullAll(ctx, t.deps.Alive()) }

// SyncFrom is Sync with some peers, for a node that is no member yet. It returns 0 unless all records are on the disk, because the
// node would start without the others after a crash.
func (t *Table[R]) SyncFrom(ctx context.Context, peers []ring.NodeID) int {
	heard := t.pullAll(ctx, peers)
	if !t.saveAgain() {
		return 0
	}
	return heard
}

func (t *Table[R]) pullAll(ctx context.Context, peers []ring.NodeID) int {
	return len(peers) - len(t.Each(ctx, peers, t.pull))
}

// pull takes in what one peer holds and this node does not know.
func (t *Table[R]) pull(ctx context.Context, from ring.NodeID) error {
	err := t.compare(ctx, from, t.Digest(), t.merge)
	if errors.Is(err, ErrOlder) {
		return nil
	}
	return err
}

// compare hands all records of a peer to take, page by page, unless the peer has the given digest. Errors wrap ErrOlder if it has none.
func (t *Table[R]) compare(ctx context.Context, from ring.NodeID, mine [16]byte, take func([]R) error) error {
	theirs, err := t.Call(ctx, from, t.kind.Endpoints+endpointDigest, nil)
	switch {
	case err != nil && t.deps.Older != nil && t.deps.Older(err):
		return fmt.Errorf("%w: %w", ErrOlder, err)
	case err != nil:
		return err
	}
	if bytes.Equal(theirs, mine[:]) {
		return nil
	}
	after := ""
	for range maxPages {
		body, err := t.Call(ctx, from, t.kind.Endpoints+endpointAll, AfterBytes(after))
		if err != nil {
			return err
		}
		page, more, err := parsePage(body, after, t.kind.Parse)
		if err != nil {
			return fmt.Errorf("page of %s: %w", t.kind.What, err)
		}
		if err := take(page); err != nil {
			return err
		}
		if !more {
			return nil
		}
		after = page[len(page)-1].Name()
	}
	return fmt.Errorf("peer holds more than %d pages of %s", maxPages, t.kind.What)
}

// Everywhere returns this node's records if every other member holds exactly the same. Otherwise it returns nil, as it does while
// the node knows no other member. The caller must not change the map.
func (t *Table[R]) Everywhere(ctx context.Context) map[string]R {
	own, live := t.state.Load(), t.deps.Alive()
	if len(live) == 0 || t.deps.Members != nil && len(t.deps.Members()) > len(live) {
		return nil
	}
	failed := t.Each(ctx, live, func(ctx context.Context, id ring.NodeID) error {
		theirs, err := t.Call(ctx, id, t.kind.Endpoints+endpointDigest, nil)
		if err == nil && !bytes.Equal(theirs, own.digest[:]) {
			return errors.New("the peer holds other records")
		}
		return err
	})
	if len(failed) > 0 {
		return nil
	}
	return own.records
}

// HandOver gives a peer what it does not know yet, for a node that is to stop for good. It returns the digest of what the peer knows
// now. Records that the peer refuses are left out: so would any other peer. One that can keep none is ErrOlder.
func (t *Table[R]) HandOver(ctx context.Context, to ring.NodeID) (digest [16]byte, err error) {
	own := t.state.Load()
	left := maps.Clone(own.records)
	compared := false
	err = t.compare(ctx, to, own.digest, func(page []R) error {
		compared = true
		for _, theirs := range page {
			mine, known := left[theirs.Name()]
			if known && bytes.Equal(t.kind.Merge(theirs, mine).Identity(), theirs.Identity()) {
				delete(left, theirs.Name())
			}
		}
		return nil
	})
	if err != nil || !compared {
		return own.digest, err
	}
	for _, name := range slices.Sorted(maps.Keys(left)) {
		if _, err := t.Call(ctx, to, t.kind.Endpoints+endpointPut, t.bytesFor(to, left[name])); err != nil {
			t.deps.Log.Warn("cannot hand over "+t.kind.What+" to a peer, so it may lack a change; check that peer",
				"name", name, "peer", to, "err", err)
			if _, err := t.Call(ctx, to, t.kind.Endpoints+endpointDigest, nil); err != nil {
				return own.digest, err // it does not answer at all
			}
		}
	}
	return own.digest, nil
}

// Call asks one peer, for 5 s at most.
func (t *Table[R]) Call(ctx context.Context, to ring.NodeID, endpoint string, body []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return t.deps.Peers.Call(ctx, to, endpoint, body)
}

// Start begins to pull from one random live peer every few seconds. Call it once.
func (t *Table[R]) Start() {
	ctx, cancel := context.WithCancel(context.Background())
	t.stop = cancel
	t.done.Go(func() { t.pullLoop(ctx) })
}

// Close stops the pull loop and waits for it. It does nothing when Start was not called.
func (t *Table[R]) Close() {
	if t.stop != nil {
		t.stop()
	}
	t.done.Wait()
}

func (t *Table[R]) pullLoop(ctx context.Context) {
	// What was changed while this node was down is wanted at once, as soon as a peer is seen.
	wait := firstPull
	for {
		if !pause(ctx, wait) {
			return
		}
		t.saveAgain()
		tried := wait
		wait = min(2*tried, pullEvery)
		peers := t.deps.Alive()
		if len(peers) == 0 {
			continue
		}
		from := peers[rand.IntN(len(peers))]
		switch err := t.pull(ctx, from); {
		case err == nil:
			// Spread, so that nodes started together do not ask together.
			wait = pullEvery*3/4 + rand.N(pullEvery/2)
		case ctx.Err() == nil && tried == pullEvery: // not of the first moments, when peers are just coming up
			t.deps.Log.Warn("cannot fetch "+t.kind.What+" from a peer, so this node may lack a change; if this repeats, check that peer",
				"peer", from, "err", err)
		}
	}
}

// pause waits, and reports whether ctx has not ended.
func pause(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-t.C:
		return true
	}
}
