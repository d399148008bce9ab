package antientropy

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/dunlindb/dunlin/internal/model/replica"

	"github.com/dunlindb/dunlin/vclock"
)

// fetchKeys is how many objects a near exchange pushes at once, or asks for at first.
const fetchKeys = 32

// want is a key of which the peer holds something else than this node.
type want struct {
	key    replica.Key
	digest vclock.Digest // of the peer's copy, as listed
	part   *part
	give   bool // this node has a copy of its own: the merge may be news to the peer
}

func (p *part) wantOf(theirs *replica.KeyEntry, give bool) want {
	return want{key: replica.Key{Partition: p.id, Bucket: theirs.Bucket, Key: theirs.Key}, digest: theirs.Digest, part: p, give: give}
}

// wantUnreadable reads this node's values of the keys in x.unread, and wants the peer's copies of the damaged ones.
func (x *exchange) wantUnreadable(ctx context.Context) error {
	for piece := range slices.Chunk(x.unread, fetchKeys) {
		done, err := x.s.courtesy.turn(ctx)
		if err != nil {
			return err
		}
		for _, w := range piece {
			if got, err := x.s.deps.Local.Get(w.key); err != nil || got.Corrupt {
				x.wants, w.part.rotten = append(x.wants, w), true
			}
		}
		done()
	}
	x.unread = nil
	return nil
}

// flush moves the objects of the keys gathered so far: first to this node, then the merges and what only this node has
// to the peer.
func (x *exchange) flush(ctx context.Context) error {
	if err := x.wantUnreadable(ctx); err != nil {
		return err
	}
	wants, gives := x.wants, x.gives
	x.wants, x.gives = nil, nil
	if err := x.logGives(ctx, gives); err != nil {
		return err
	}
	stale, err := x.fetch(ctx, wants, false)
	if err != nil {
		return err
	}
	// The peer may have entered the round meanwhile, and reads its store again.
	if stale, err = x.fetch(ctx, stale, true); err != nil {
		return err
	}
	for i := range stale {
		x.left(stale[i].part)
	}
	for i := range wants {
		if wants[i].give {
			gives = append(gives, wants[i].key)
		}
	}
	listed := make(map[replica.Key]vclock.Digest, len(wants))
	for i := range wants {
		listed[wants[i].key] = wants[i].digest
	}
	behind, err := x.push(ctx, gives, listed, false)
	if err != nil {
		return err
	}
	// This node was in an earlier round than the peer; if it has caught up, reading again helps.
	if behind, err = x.push(ctx, behind, listed, true); err != nil {
		return err
	}
	for _, k := range behind {
		x.withhold(k.Partition)
	}
	return nil
}

// fetch merges the peer's copies into the local store. It returns the keys whose copies were read in a stale round. The
// second time, the peer is told this node's rounds, and catches up.
func (x *exchange) fetch(ctx context.Context, wants []want, again bool) (stale []want, err error) {
	for len(wants) > 0 {
		// The peer answers fewer objects if they are large or if it has clients, so the requests grow only with its answers.
		asked := wants[:min(len(wants), max(x.size.objects, min(2*x.fetched, x.s.courtesy.objects())))]
		m := objectsRequest{epoch: x.epoch(), kind: objectsFetch, limit: x.s.opt.batchBytes()}
		for i := range asked {
			m.fetch = append(m.fetch, replica.Cursor{Bucket: asked[i].key.Bucket, Key: asked[i].key.Key})
			if again || x.e.Changing() {
				m.rounds = append(m.rounds, x.s.deps.Local.Round(asked[i].key.Partition))
			}
		}
		b, err := x.call(ctx, EndpointObjects, m.encode())
		if err != nil {
			return nil, err
		}
		reply, err := decodeFetchReply(b)
		if err != nil {
			return nil, err
		}
		n := len(reply.found)
		if n == 0 || n > len(asked) {
			return nil, fmt.Errorf("%d objects asked, %d answered", len(asked), n)
		}
		if n < len(asked) || n > x.fetched {
			x.fetched = n
		}
		refused, err := x.take(ctx, asked[:n], reply.found)
		if err != nil {
			return nil, err
		}
		stale = append(stale, refused...)
		wants = wants[n:]
	}
	return stale, nil
}

// take merges what was fetched.
func (x *exchange) take(ctx context.Context, asked []want, got []found) (stale []want, err error) {
	objects, of := make([]named, 0, len(got)), make([]*want, 0, len(got))
	for i := range got {
		w := &asked[i]
		if got[i].state == foundTooLarge {
			if f, ok := x.fetchLarge(ctx, w.key); ok {
				got[i] = f
			}
		}
		switch got[i].state {
		case foundObject:
			objects = append(objects, named{w.key.Bucket, w.key.Key, got[i].round, got[i].object})
			of = append(of, w)
		case foundCorrupt, foundTooLarge:
			x.left(w.part)
		}
	}
	failed, first := 0, error(nil)
	errs, err := x.s.mergeAll(ctx, x.e, objects, func(i int) replica.Fill { return x.fillOf(of[i].part) })
	if err != nil {
		return nil, err
	}
	for i, err := range errs {
		switch {
		case err == nil:
			x.moved.Received++
			if of[i].part.want {
				x.s.metrics.filled.Inc()
				x.s.fills.moved(weigh(&objects[i].object))
			}
		case errors.Is(err, replica.ErrStaleRound):
			stale = append(stale, *of[i])
		default:
			x.left(of[i].part)
			x.refused = true
			failed++
			first = err
		}
	}
	if failed > 0 && failed == len(objects) {
		return nil, fmt.Errorf("no object could be stored: %w", first)
	}
	return stale, ctx.Err()
}

// catchUp takes a partition into a peer's later round. The one that drove the round does it, but it waits while members
// change, and may be gone for good.
func (s *Syncer) catchUp(ctx context.Context, p int, own, theirs uint64) {
	if own >= theirs || s.deps.CatchUp == nil {
		return
	}
	if err := s.deps.CatchUp(ctx, p, theirs); err != nil {
		s.log.Info("cannot catch up with a peer's reap round", "op", "exchange", "partition", p, "round", theirs, "err", err)
	}
}

// push sends this node's copies of keys, unless the peer had listed exactly that. It returns the keys of which the peer
// is in a later round. The second time, or while members change, this node catches up.
func (x *exchange) push(ctx context.Context, keys []replica.Key, listed map[replica.Key]vclock.Digest, again bool) (stale []replica.Key, err error) {
	var batch []named
	var of []replica.Key
	size := 0
	send := func() error {
		refused, err := x.give(ctx, of, batch, again || x.e.Changing())
		stale = append(stale, refused...)
		batch, of, size = nil, nil, 0
		return err
	}
	for _, k := range keys {
		if x.parts[k.Partition].spared {
			x.withheld[k.Partition] = true
			continue
		}
		got, err := x.s.deps.Local.Get(k)
		if err != nil {
			return nil, fmt.Errorf("reading %q: %w", k.Key, err)
		}
		if got.Corrupt {
			x.parts[k.Partition].rotten = true
		}
		digest, known := listed[k]
		if got.Corrupt || got.Object.IsZero() || known && digest == got.Digest {
			continue
		}
		weight := weigh(&got.Object)
		if weight > x.s.opt.MaxObject { // the peer fetches it
			x.withhold(k.Partition)
			continue
		}
		if len(batch) == x.size.objects || len(batch) > 0 && size+weight > x.s.opt.batchBytes() {
			if err := send(); err != nil {
				return nil, err
			}
		}
		batch = append(batch, named{k.Bucket, k.Key, got.Round, got.Object})
		of, size = append(of, k), size+weight
	}
	if len(batch) > 0 {
		err = send()
	}
	return stale, err
}

// give sends one message of objects.
func (x *exchange) give(ctx context.Context, keys []replica.Key, batch []named, follow bool) (stale []replica.Key, err error) {
	m := objectsRequest{epoch: x.epoch(), kind: objectsPush, push: batch}
	b, err := x.call(ctx, EndpointObjects, m.encode())
	if err != nil {
		return nil, err
	}
	reply, err := decodePushReply(b)
	if err != nil {
		return nil, err
	}
	if len(reply.states) != len(batch) {
		return nil, fmt.Errorf("%d objects pushed, %d answered", len(batch), len(reply.states))
	}
	refused := 0
	for i, state := range reply.states {
		switch state {
		case pushMerged:
			x.moved.Sent++
		case pushStale:
			if follow && len(reply.rounds) == len(reply.states) {
				x.s.catchUp(ctx, keys[i].Partition, batch[i].round, reply.rounds[i])
			}
			stale = append(stale, keys[i])
		default:
			x.withhold(keys[i].Partition)
			refused++
			x.refused = true
		}
	}
	// A copy that is being filled or mended needs only what the peer holds, also if the peer's disk is full.
	if refused == len(batch) && !x.needsPeer() {
		return nil, errors.New("the peer could store nothing")
	}
	return stale, nil
}

// needsPeer reports whether some partition of the exchange is being filled or mended here.
func (x *exchange) needsPeer() bool {
	for _, pt := range x.parts {
		if pt.want || pt.marked {
			return true
		}
	}
	return false
}
