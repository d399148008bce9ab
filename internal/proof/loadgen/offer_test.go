package loadgen

import (
	"context"
	"errors"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// scriptedNode gives each request the same answer after the same time.
type scriptedNode struct {
	accept, delay time.Duration
	answer        Answer
	dialErr       error
	dialled, open atomic.Int64
}

type scriptedConn struct {
	node *scriptedNode
	life context.Context
}

func (c scriptedConn) Close() { c.node.open.Add(-1) }

func (c scriptedConn) Do(*Op) Answer {
	select {
	case <-time.After(c.node.delay):
		return c.node.answer
	case <-c.life.Done():
		return Lost(c.life.Err())
	}
}

// offerTo asks each node 10 times in the warm-up, and 20 times after it.
func offerTo(nodes ...*scriptedNode) Offer {
	spec := Spec{
		Connections: 1, Rate: float64(10 * len(nodes)), Arrivals: Even, Mix: Mix{Put: 1}, Dist: Uniform, Keys: 10,
		Warmup: time.Second, Duration: 2 * time.Second,
	}
	return Offer{Spec: spec, Deadline: time.Second, Nodes: len(nodes), Dial: func(ctx context.Context, i int) (Conn, error) {
		n := nodes[i]
		select {
		case <-time.After(n.accept):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		if n.dialErr != nil {
			return nil, n.dialErr
		}
		n.dialled.Add(1)
		n.open.Add(1)
		return scriptedConn{n, ctx}, nil
	}}
}

func TestOfferCountsEachRequestOnce(t *testing.T) {
	const ms = time.Millisecond
	type counts struct{ done, refused, failed, unanswered, unsent, dialled int64 }
	for name, c := range map[string]struct {
		node *scriptedNode
		want counts // with the 20 requests that a healthy node does beside it
	}{
		"slow":            {&scriptedNode{delay: 950 * ms}, counts{done: 40, dialled: 10}},
		"closes":          {&scriptedNode{answer: Answer{Close: true}}, counts{done: 40, dialled: 30}},
		"503":             {&scriptedNode{answer: Answer{Class: Failed, Reason: "503"}}, counts{done: 20, refused: 20, dialled: 1}},
		"429":             {&scriptedNode{answer: Answer{Class: Failed, Reason: "429"}}, counts{done: 20, refused: 20, dialled: 1}},
		"504":             {&scriptedNode{answer: Answer{Class: Failed, Reason: "504"}}, counts{done: 20, failed: 20, dialled: 1}},
		"silent":          {&scriptedNode{delay: time.Hour}, counts{done: 20, unanswered: 20, dialled: 30}},
		"late in the sum": {&scriptedNode{accept: 600 * ms, delay: 600 * ms}, counts{done: 20, unanswered: 20, dialled: 30}},
		"never accepts":   {&scriptedNode{accept: time.Hour}, counts{done: 20, unanswered: 20}},
		"down":            {&scriptedNode{dialErr: syscall.ECONNREFUSED}, counts{done: 20, unanswered: 20}},
		"no files":        {&scriptedNode{dialErr: syscall.EMFILE}, counts{done: 20, unsent: 20}},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			o, err := offerTo(c.node, &scriptedNode{}).Run(t.Context())
			if got := (counts{o.Done, o.Refused, o.Failed, o.Unanswered, o.Unsent, c.node.dialled.Load()}); err != nil || got != c.want {
				t.Errorf("%s: %+v, %v; want %+v", name, got, err, c.want)
			}
			if took, open := time.Since(began), c.node.open.Load(); took > 4*time.Second || open != 0 {
				t.Errorf("%s: ended after %v with %d open connections", name, took, open)
			}
			if (o.Latency.P99 >= 1e6) != (o.Done < 40) || o.Lag.Max > 1 {
				t.Errorf("%s: latency %+v, lag %+v", name, o.Latency, o.Lag)
			}
		})
	}
}

func TestOfferReportsALateGenerator(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, err := offerTo(&scriptedNode{}).run(t.Context(), func(time.Duration) <-chan time.Time { return time.After(5 * time.Second) })
		if err != nil || o.Unsent != 20 || o.Offered() != 20 || o.Lag.Max < 4e6 {
			t.Errorf("%+v, %v", o, err)
		}
	})
}

func TestOfferEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		began := time.Now()
		_, err := offerTo(&scriptedNode{delay: time.Hour}).Run(ctx)
		if !errors.Is(err, context.DeadlineExceeded) || time.Since(began) != time.Second {
			t.Errorf("%v after %v", err, time.Since(began))
		}
	})
}
