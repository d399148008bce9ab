package api

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/api/admin"
	"github.com/dunlindb/dunlin/api/apitest"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/ring"
)

// silentMembers is a cluster in which the members with these numbers do not answer.
type silentMembers struct {
	admin.Cluster
	numbers []byte
	epochs  *ring.Epochs
}

func (c silentMembers) Alive(id ring.NodeID) bool { return !slices.Contains(c.numbers, id[0]) }
func (c silentMembers) Epochs() *ring.Epochs      { return c.epochs }

func (w *world) silence(numbers ...byte) {
	w.handler.api.deps.Cluster = silentMembers{w.Cluster, numbers, w.Cluster.Epochs()}
}

// layoutOf returns the ring of an epoch. Each member is a digit, which a letter for its region may follow.
func layoutOf(t *testing.T, epoch uint64, members string) *ring.Ring {
	l := ring.Layout{Epoch: epoch, Cluster: "test", ClusterID: [16]byte{9}, Partitions: 16, N: 3}
	for m := range strings.FieldsSeq(members) {
		l.Members = append(l.Members, ring.Member{ID: ring.NodeID{m[0] - '0'}, Name: "n" + m[:1], Weight: 1, Region: m[1:]})
	}
	r, err := ring.New(l, 3)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestReadinessWithQuorum(t *testing.T) {
	for name, c := range map[string]struct {
		members, next string // this node is 1
		silent        []byte
		removed       []ring.NodeID
		want          string // "": the node has a quorum
	}{
		"alone":                   {members: "1"},
		"both of two":             {members: "1 2"},
		"one of two":              {members: "1 2", silent: []byte{2}, want: "1 of the 2 members of its region, and not n2;"},
		"two of three":            {members: "1 2 3", silent: []byte{2}},
		"one of three":            {members: "1 2 3", silent: []byte{2, 3}, want: "1 of the 3 members of its region, and not n2, n3;"},
		"two of four":             {members: "1 2 3 4", silent: []byte{2, 3}, want: "2 of the 4"},
		"three of five":           {members: "1 2 3 4 5", silent: []byte{2, 3}},
		"other region silent":     {members: "1a 2a 3b 4b 5b", silent: []byte{3, 4, 5}},
		"own region silent":       {members: "1a 2a 3a 4b 5b 6b", silent: []byte{2, 3}, want: "1 of the 3"},
		"silent joiners":          {members: "1 2", next: "1 2 3 4", silent: []byte{3, 4}},
		"cut off with joiners":    {members: "1 2 3", next: "1 2 3 4 5", silent: []byte{2, 3}, want: "1 of the 3"},
		"joining":                 {members: "2 3 4", next: "1 2 3 4", silent: []byte{2}},
		"joining, cut off":        {members: "2 3 4", next: "1 2 3 4", silent: []byte{2, 3, 4}, want: "0 of the 3"},
		"new region, cut off":     {members: "2a 3a", next: "1b 2a 3a", silent: []byte{2, 3}, want: "0 of the 2"},
		"a leaving member counts": {members: "1 2 3", next: "1 2", silent: []byte{2}},
		"removed members do not":  {members: "1 2 3", next: "1", silent: []byte{2, 3}, removed: []ring.NodeID{{2}, {3}}},
	} {
		t.Run(name, func(t *testing.T) {
			rings := []*ring.Ring{layoutOf(t, 1, c.members)}
			if c.next != "" {
				rings = append(rings, layoutOf(t, 2, c.next))
			}
			epochs, err := ring.NewEpochs(rings, 1, c.removed)
			if err != nil {
				t.Fatal(err)
			}
			w := newWorld(t, Options{})
			w.handler.api.deps.Cluster = silentMembers{w.Cluster, c.silent, epochs}
			plain := w.want(200, "GET", "/readyz", "").Body.String()
			if c.want == "" {
				if got := w.want(200, "GET", "/readyz?quorum=true", "").Body.String(); got != "ok\n" || plain != got {
					t.Errorf("%q, and without the parameter %q", got, plain)
				}
				return
			}
			p := problemOf(t, w.want(503, "GET", "/readyz?quorum=true", ""))
			if !strings.Contains(p.Detail, c.want) || plain != "ok\ndegraded: "+p.Detail+"\n" {
				t.Errorf("%q, and without the parameter %q; want %q", p.Detail, plain, c.want)
			}
		})
	}
}

func TestQuorumParameterForStrangers(t *testing.T) {
	w := newWorld(t, Options{Required: true})
	w.silence(2, 3)
	for query, status := range map[string]int{
		"": 200, "quorum=false": 200, "quorum=0": 200, "other=%zz": 200, "quorum=true": 503, "verbose&quorum=1": 503,
		"quorum": 400, "quorum=yes": 400, "quorum=true&quorum=false": 400,
	} {
		if body := w.want(status, "GET", "/readyz?"+query, "").Body.String(); strings.Contains(body, "n2") {
			t.Errorf("%s: a stranger learns %q", query, body)
		}
	}
}

func TestCutOffNodeClosesConnections(t *testing.T) {
	const line = `{"op":"get","bucket":"b","key":"k"}`
	for _, failure := range []error{
		&peer.QuorumError{Cause: peer.CauseUnavailable}, &peer.QuorumError{Cause: peer.CauseNotReady},
		&peer.QuorumError{Strong: true}, context.DeadlineExceeded,
	} {
		for _, c := range []struct {
			members string
			silent  []byte
			want    string
		}{{"1 2 3", nil, ""}, {"1 2 3", []byte{3}, ""}, {"1 2 3", []byte{2, 3}, "close"}, {"1 2", []byte{2}, "close"}, {"1 2 3 4 5", []byte{2, 3}, "close"}} {
			w := newWorld(t, Options{})
			w.Cluster.Current = layoutOf(t, 1, c.members)
			w.silence(c.silent...)
			if got := w.want(404, "GET", "/kv/b/k", "").Header().Get("Connection"); got != "" {
				t.Errorf("%v: a read that succeeds has Connection %q", c, got)
			}
			w.kv.err = failure
			for _, request := range [][3]string{{"GET", "/kv/b/k"}, {"PUT", "/kv/b/k"}, {"GET", "/kv/b"}, {"POST", "/batch", line}} {
				res := w.do(request[0], request[1], request[2]).Result()
				if got := res.Header.Get("Connection"); got != c.want {
					t.Errorf("%T, %v, %v: %d with Connection %q", failure, c, request, res.StatusCode, got)
				}
			}
		}
	}
	w := newWorld(t, Options{})
	w.Cluster.NotReady = apitest.ErrBroken
	if got := w.want(503, "GET", "/kv/b/k", "").Header().Get("Connection"); got != "close" {
		t.Errorf("a node that is not ready sends Connection %q", got)
	}
}
