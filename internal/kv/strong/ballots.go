package strong

import (
	"hash/maphash"
	"sync"
)

// maxBallots bounds the remembered ballots, at about 13 MB.
const maxBallots = 1 << 18

// keyID is a hash of bucket and key, with 128 bits and a secret seed.
type keyID [2]uint64

// ballots remembers the last ballot with which this node has won an accept of a key. The next write may skip its prepare.
type ballots struct {
	seeds [2]maphash.Seed

	mu   sync.Mutex
	last map[keyID]uint64
}

func newBallots() ballots {
	return ballots{seeds: [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}, last: make(map[keyID]uint64)}
}

func (b *ballots) idOf(bucket, key string) keyID {
	name := [2]string{bucket, key}
	return keyID{maphash.Comparable(b.seeds[0], name), maphash.Comparable(b.seeds[1], name)}
}

// take returns and forgets a key's ballot, so that its successor is sent only once. It returns 0 if there is none.
func (b *ballots) take(id keyID) uint64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	ballot := b.last[id]
	delete(b.last, id)
	return ballot
}

// put remembers a ballot, in the place of a random one if need be.
func (b *ballots) put(id keyID, ballot uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.last) >= maxBallots {
		for other := range b.last {
			delete(b.last, other)
			break
		}
	}
	b.last[id] = ballot
}

// clear forgets all ballots after a rival has shown itself. Each outdated one could make a write indeterminate.
func (b *ballots) clear() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.last = make(map[keyID]uint64)
}
