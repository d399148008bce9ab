package api

import (
	"fmt"
	"net/http"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/internal/model/quorum"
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

// level reads dw, pw or pr: a word of r and w, or a number from 0 to most. The default is 0.
func (n replicas) level(q web.Query, name string, most int) (int, *web.Problem) {
	if quorum.IsWord(q.Value(name)) {
		word, p := n.quorum(q, name, "", "")
		return word.Level, p
	}
	k, p := q.Number(name, 0, 0, most)
	if p != nil {
		p.Detail += ", " + web.Replicas{Regional: n.Regional()}.Words(name)
	}
	return k, p
}

// primaries reads pr or pw. Except for local and each, they count among the same primaries as the request's quorum.
func (n replicas) primaries(q web.Query, name string, of quorum.Resolved) (quorum.Resolved, *web.Problem) {
	among := n.N
	if of.Level == quorum.Local && n.Regional() {
		among = n.Near
	}
	level, p := n.level(q, name, among)
	if p != nil && among < n.N && !quorum.IsWord(q.Value(name)) {
		p.Detail += fmt.Sprintf(": %s=local counts only the primaries of this region", name[1:])
	}
	if level == quorum.Local || level == quorum.Each {
		return n.Resolve(level), p
	}
	return quorum.Resolved{Count: quorum.Count(level, among), Level: level}, p
}
