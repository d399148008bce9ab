package api

import (
	"errors"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dunlindb/dunlin/api/server"
	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/internal/kv"
)

const (
	// groupLinger is how long the first line of a group waits for further lines.
	groupLinger = 2 * time.Millisecond
	// linesPerSlot is how many lines of a group share a slot among the admitted requests.
	linesPerSlot = 4
)

// A group is never larger than the window.
const _ = uint(kv.MaxGroup - batchWindow)

// gatherer collects the lines of one batch into groups, which share their messages to other nodes. A group starts when the window is
// full, the batch has ended, or groupLinger is over.
type gatherer struct {
	api   *api
	r     *http.Request
	q     web.Query
	under *pipeline

	// getsAlone is set when a group could not do most of its gets. The values are large then, or a replica is slow.
	getsAlone atomic.Bool

	mu           sync.Mutex
	gets, writes []*groupLine // the groups that have not started
	linger       *time.Timer  // nil: both are empty
}

// groupLine is a line in a group.
type groupLine struct {
	*operation
	left bool // it has its result, or goes on alone
}

// takes reports whether an operation may go in a group.
func (g *gatherer) takes(o *operation) bool {
	if o.op == "change" || o.op == "get" && g.getsAlone.Load() {
		return false
	}
	t, p := g.api.target(o.bucket, o.key)
	noType, _ := ignoresType(g.q) // checked by checkBatch
	return p == nil && g.api.deps.KV.Groups(t.Target, noType && o.op != "delete")
}

// add puts an operation into a group, which will finish its step. It reports false if the node has no slot for it.
func (g *gatherer) add(o *operation) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	group := &g.writes
	if o.op == "get" {
		group = &g.gets
	}
	if len(*group)%linesPerSlot == 0 {
		if o.step.slot = g.api.admission.TryEnter(g.under.lane); !o.step.slot {
			return false
		}
	}
	*group = append(*group, &groupLine{operation: o})
	if g.linger == nil {
		g.linger = time.AfterFunc(groupLinger, g.start)
	}
	return true
}

// start starts the groups that have been collected.
func (g *gatherer) start() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.linger == nil {
		return
	}
	g.linger.Stop()
	go g.run(g.gets, g.readGroup)
	go g.run(g.writes, g.writeGroup)
	g.gets, g.writes, g.linger = nil, nil, nil
}

// run does a group. If that panics, the lines without a result fail.
func (g *gatherer) run(lines []*groupLine, do func([]*groupLine)) {
	defer func() {
		if v := recover(); v != nil {
			res := g.api.operationPanicked(v, lines[0].operation)
			for _, l := range lines {
				if !l.left {
					g.finish(l, res)
				}
			}
		}
	}()
	switch len(lines) {
	case 0:
	case 1:
		g.alone(lines[0], 0)
	default:
		g.inTurn(lines, do)
	}
}

// inTurn does a group in a turn of its first line's bucket.
func (g *gatherer) inTurn(lines []*groupLine, do func([]*groupLine)) {
	a, work := g.api, bulkWork(lines[0].bucket, 1+len(lines)/linesPerSlot)
	work.Read = lines[0].op == "get"
	turn, err := a.awaitTurn(g.r, work, maxBulkWait)
	if err != nil {
		for _, l := range lines {
			g.finish(l, failed(a.waitFailure(work.Bucket, l.op != "get", err)))
		}
		return
	}
	defer turn.End()
	do(lines)
}

// finish gives a line the result that its group has found.
func (g *gatherer) finish(l *groupLine, res resultJSON) {
	g.api.operated(g.r, l.operation, res)
	l.left = true
	g.api.finishStep(l.step, res)
}

// alone does a line as if it had never been in a group. spent is the part of its timeout that the group has used.
func (g *gatherer) alone(l *groupLine, spent time.Duration) {
	l.left = true
	go func() {
		growStack(false)
		if l.op == "get" {
			g.awaitFront(l)
		}
		g.api.finishStep(l.step, g.api.operate(g.r.WithContext(web.WithWaited(g.r.Context(), spent)), l.operation, g.q))
	}()
}

// awaitFront waits until a line is at the front of the pipeline. The client decides how long that takes, so the line holds no slot
// meanwhile. If no slot is free afterwards, the line goes on without one, like most lines of its group.
func (g *gatherer) awaitFront(l *groupLine) {
	if l.step.slot {
		g.api.admission.Leave(g.under.lane)
	}
	g.under.awaitFront(l.step)
	l.step.slot = l.step.slot && g.api.admission.TryEnter(g.under.lane)
}

func (g *gatherer) readGroup(lines []*groupLine) {
	a, began := g.api, time.Now()
	reads, taken := make([]kv.Read, 0, len(lines)), make([]*groupLine, 0, len(lines))
	var timeout time.Duration // the same for all lines
	for _, l := range lines {
		t, c, p := a.checkGet(g.r, l.operation, g.q)
		if p != nil {
			g.finish(l, failed(p))
			continue
		}
		reads, taken, timeout = append(reads, kv.Read{Target: t.Target, ReadOptions: c.ReadOptions}), append(taken, l), c.timeout
	}
	ctx, cancel := a.timeouts.Working(g.r.Context(), timeout)
	defer cancel()
	left := 0
	a.deps.KV.ReadGroup(ctx, reads, func(i int, res kv.Result, err error) {
		if err == nil {
			g.finish(taken[i], resultOfGet(a.show(res, nil), nil))
			return
		}
		if left++; left > len(reads)/2 {
			g.getsAlone.Store(true)
		}
		g.alone(taken[i], time.Since(began))
	})
}

func (g *gatherer) writeGroup(lines []*groupLine) {
	a, began := g.api, time.Now()
	writes, taken := make([]kv.Write, 0, len(lines)), make([]*groupLine, 0, len(lines))
	var timeout time.Duration // the same for all lines
	for _, l := range lines {
		wr, p := a.checkWrite(g.r, l.operation, g.q)
		if p == nil {
			p = wr.checkStrongOptions()
		}
		if p != nil {
			g.finish(l, refused(p))
			continue
		}
		writes, taken, timeout = append(writes, wr.Write), append(taken, l), wr.timeout
	}
	if len(writes) == 0 {
		return
	}
	if server.Abandoned(g.r.Context(), true) {
		for _, l := range taken {
			g.finish(l, failed(a.abandoned()))
		}
		return
	}
	ctx, cancel := a.timeouts.Working(g.r.Context(), timeout)
	defer cancel()
	a.deps.KV.WriteGroup(ctx, writes, func(i int, res kv.Result, err error) {
		if errors.Is(err, kv.ErrAlone) {
			g.alone(taken[i], time.Since(began))
			return
		}
		wr := write{Write: writes[i]}
		g.finish(taken[i], wr.result(a.written(&wr, res, err)))
	})
}
