package coordinator

import (
	"sync"

	"github.com/dunlindb/dunlin/internal/model/quorum"
	"github.com/dunlindb/dunlin/ring"
)

// owners remembers which partitions each member lists. Finding that anew would cost a short listing more than its keys do.
type owners struct {
	mu    sync.Mutex
	ring  *ring.Ring // the latest that was asked about
	known map[ownersKey]map[ring.NodeID][]int
}

type ownersKey struct {
	first  int // of the bucket's partitions
	region string
}

// of returns, for each member, the bucket's partitions of which it is a primary, ascending. A region other than "" leaves out the
// members of the others. The result is shared and read-only.
func (o *owners) of(r *ring.Ring, bucket, region string) map[ring.NodeID][]int {
	first, end := r.PartitionsOf(bucket)
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.ring != r {
		o.ring, o.known = r, map[ownersKey]map[ring.NodeID][]int{}
	}
	key := ownersKey{first, region}
	if owned, ok := o.known[key]; ok {
		return owned
	}
	owned := map[ring.NodeID][]int{}
	for p := first; p < end; p++ {
		for _, id := range (quorum.Read{Region: region}).Of(r, p) {
			owned[id] = append(owned[id], p)
		}
	}
	o.known[key] = owned
	return owned
}
