package coordinator

import (
	"fmt"
	"slices"

	"github.com/dunlindb/dunlin/internal/wire"
	"github.com/dunlindb/dunlin/ring"
)

// EndpointListGaps is EndpointList for a replica whose copies of some partitions are damaged or behind: the answer names
// these partitions. Such a replica refuses EndpointList, which has no room for them.
const EndpointListGaps = "kv.list.gaps"

// gaps are the partitions for which a replica's listing does not vouch, each list ascending.
type gaps struct {
	incomplete []int // the copy may lack what it acknowledged: it is not listed, and counts in no quorum
	behind     []int // the copy lacks writes whose hints were dropped: it is listed, and does not count alone
}

func (g *gaps) none() bool { return len(g.incomplete)+len(g.behind) == 0 }

// vouches reports whether the listing counts for partition p, alone or beside others.
func (g *gaps) vouches(p int, alone bool) bool {
	if _, is := slices.BinarySearch(g.incomplete, p); is {
		return false
	}
	_, is := slices.BinarySearch(g.behind, p)
	return !is || !alone
}

// note adds what is wrong with this node's copies of a bucket's partitions now.
func (g *gaps) note(l Store, bucket string, partitions []int) {
	if l.Whole() {
		return
	}
	for _, p := range partitions {
		incomplete, behind := l.Gaps(p, bucket)
		if incomplete {
			g.incomplete = append(g.incomplete, p)
		}
		if behind {
			g.behind = append(g.behind, p)
		}
	}
	for _, ps := range []*[]int{&g.incomplete, &g.behind} {
		slices.Sort(*ps)
		*ps = slices.Compact(*ps)
	}
}

// number gives the partitions the numbers that a ring has for them. The other node may know already that the bucket has partitions of its own,
// or not yet.
func (g *gaps) number(r *ring.Ring, bucket string) {
	first, _ := r.PartitionsOf(bucket)
	for _, ps := range [][]int{g.incomplete, g.behind} {
		for i, p := range ps {
			ps[i] = first + p%r.Q()
		}
	}
}

func (g *gaps) fields(listed *[]byte) []any {
	return []any{
		messageVersion, wire.Max(ring.MaxPartitions, &g.incomplete), wire.Max(ring.MaxPartitions, &g.behind),
		wire.Max(1<<30, listed), // decodeListReply bounds what is in it
	}
}

func (g *gaps) encode(reply listReply) []byte {
	listed := reply.encode()
	return wire.Marshal(g.fields(&listed)...)
}

func decodeListGaps(b []byte) (listReply, error) {
	var g gaps
	var listed []byte
	if err := wire.Unmarshal(b, g.fields(&listed)...); err != nil {
		return listReply{}, err
	}
	for _, ps := range [][]int{g.incomplete, g.behind} {
		if !slices.IsSorted(ps) || len(ps) > 0 && ps[len(ps)-1] >= ring.MaxNumbered {
			return listReply{}, fmt.Errorf("%w: partitions are not ascending, or impossible", wire.ErrMalformed)
		}
	}
	reply, err := decodeListReply(listed)
	reply.gaps = g
	return reply, err
}
