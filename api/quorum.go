package api

import (
	"cmp"
	"fmt"
	"net/http"
	"strings"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/coordinator"
	"github.com/dunlindb/dunlin/internal/kv"
	"github.com/dunlindb/dunlin/ring"
)

// replicas are the numbers of replicas of a bucket's keys.
type replicas struct {
	n    int // in the ring that reads use, in all regions together
	next int // that has been decided: another one while the bucket's n is being changed

	// With one region, the following are 0.
	near     int // among which local counts: those of this node's region or, if it has none, all
	each     int // the sum of the regions' majorities
	smallest int // the smallest majority of a region
}

func replicasOf(e *ring.Epochs, bucket string, self ring.NodeID) replicas {
	r := e.Reading()
	p, _ := r.PartitionsOf(bucket)
	next, _ := e.Newest().PartitionsOf(bucket)
	n := replicas{n: r.NOf(p), next: e.Newest().NOf(next)}
	if !e.Regional() {
		return n
	}
	n.near, n.smallest = n.n, n.n
	own := e.RegionOf(self)
	for _, region := range r.Regions() {
		k := len(r.PrimariesIn(p, region))
		if k == 0 {
			continue
		}
		if region == own {
			n.near = k
		}
		n.each, n.smallest = n.each+k/2+1, min(n.smallest, k/2+1)
	}
	return n
}

// regional reports whether the members are in several regions.
func (n replicas) regional() bool { return n.near > 0 }

// most is what a setting may ask for that was made for either.
func (n replicas) most() int { return max(n.n, n.next) }

// askedFor returns the quorum that s names. In a single region, it is k replicas now.
func (n replicas) askedFor(s string, k int) kv.Quorum {
	switch strings.ToLower(s) {
	case "local":
		return kv.Quorum{Count: cmp.Or(n.near, n.n)/2 + 1, Word: coordinator.Local}
	case "each":
		return kv.Quorum{Count: cmp.Or(n.each, k), Word: coordinator.Each}
	case "quorum":
		return kv.Quorum{Count: k, Word: coordinator.Quorum}
	case "all":
		return kv.Quorum{Count: k, Word: coordinator.All}
	}
	return kv.Quorum{Count: k, Word: k}
}

// meetingAll returns the smallest read that meets every write that a majority has acknowledged, be it of one region or of all.
func (n replicas) meetingAll() kv.Quorum {
	switch k := n.n - n.smallest + 1; {
	case !n.regional() || k <= n.n/2+1:
		return kv.Quorum{Count: n.n/2 + 1, Word: coordinator.Quorum}
	case k == n.n:
		return kv.Quorum{Count: k, Word: coordinator.All}
	default:
		return kv.Quorum{Count: k, Word: k}
	}
}

// quorum resolves r or w: the request's, else the bucket's, else the node's. A request's that does not fit N is its
// client's fault; another's is nobody's that could be corrected by asking differently. While a bucket's n is being
// changed its properties may be for the old one or for the new one.
func (n replicas) quorum(q web.Query, name, bucket, node string) (kv.Quorum, *web.Problem) {
	now := web.Replicas{N: n.n, Regional: n.regional()}
	if s, given := q.Get(name); given {
		k, err := now.ParseQuorum(name, s)
		if err != nil {
			return kv.Quorum{}, web.BadParameter(name, name+"="+err.Error())
		}
		return n.askedFor(s, k), nil
	}
	from, s := "the bucket's properties", bucket
	if s == "" {
		from, s = "the node's settings", node
	}
	k, err := now.ParseQuorum(name, s)
	if err == nil {
		return n.askedFor(s, k), nil
	}
	if number, bad := (web.Replicas{N: n.most()}).ParseQuorum(name, s); bad == nil {
		return kv.Quorum{Count: n.n, Word: number}, nil
	}
	return kv.Quorum{}, web.NewProblem(http.StatusServiceUnavailable, "quorum-unavailable", name+" of "+from+" cannot be met: "+err.Error()).About(name)
}

// primaries reads pr or pw, which count among the same primaries as the request's quorum.
func (n replicas) primaries(q web.Query, name string, of kv.Quorum) (int, *web.Problem) {
	if of.Word != coordinator.Local || !n.regional() {
		return q.Number(name, 0, 0, n.n)
	}
	k, p := q.Number(name, 0, 0, n.near)
	if p != nil && n.near < n.n {
		p.Detail += fmt.Sprintf(": %s=local counts only the primaries of this region", name[1:])
	}
	return k, p
}
