package api

import (
	"fmt"
	"net/http"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/internal/quorum"
	"github.com/dunlindb/dunlin/ring"
)

// replicas are those of a bucket's keys, against which a request's quorums are checked.
type replicas struct{ quorum.Replicas }

func replicasOf(e *ring.Epochs, bucket string, self ring.NodeID) replicas {
	return replicas{quorum.ReplicasOf(e, bucket, self)}
}

// quorum resolves r or w: the request's, else the bucket's, else the node's. A request's that does not fit N is its
// client's fault; another's is nobody's that could be corrected by asking differently. While a bucket's n is being
// changed its properties may be for the old one or for the new one.
func (n replicas) quorum(q web.Query, name, bucket, node string) (quorum.Resolved, *web.Problem) {
	now := web.Replicas{N: n.N, Regional: n.Regional()}
	if s, given := q.Get(name); given {
		level, err := now.ParseQuorum(name, s)
		if err != nil {
			return quorum.Resolved{}, web.BadParameter(name, name+"="+err.Error())
		}
		return n.Resolve(level), nil
	}
	from, s := "the bucket's properties", bucket
	if s == "" {
		from, s = "the node's settings", node
	}
	if level, err := quorum.Parse(name, s, max(n.N, n.Next)); err == nil {
		return n.Resolve(level), nil
	}
	_, err := now.ParseQuorum(name, s)
	detail := name + " of " + from + " cannot be met: " + err.Error()
	return quorum.Resolved{}, web.NewProblem(http.StatusServiceUnavailable, "quorum-unavailable", detail).About(name)
}

// primaries reads pr or pw, which count among the same primaries as the request's quorum.
func (n replicas) primaries(q web.Query, name string, of quorum.Resolved) (int, *web.Problem) {
	if of.Level != quorum.Local || !n.Regional() {
		return q.Number(name, 0, 0, n.N)
	}
	k, p := q.Number(name, 0, 0, n.Near)
	if p != nil && n.Near < n.N {
		p.Detail += fmt.Sprintf(": %s=local counts only the primaries of this region", name[1:])
	}
	return k, p
}
