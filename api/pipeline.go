package api

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"net/http"
	"runtime"
	"sync"

	"github.com/dunlindb/dunlin/api/web"
)

const (
	// batchWindow is how many small writes of one batch are under way at once. Writes that are under way together share the frames
	// to each replica, and its commits.
	batchWindow = 128
	// heaviest is the share of the window that an operation of large or unknown size takes. Results of reads wait in memory.
	heaviest = 8
	// weightBytes is the length of a line for which it takes one more share.
	weightBytes = 8 << 10
	// crowded is the number of admitted requests from which every line counts as heaviest. More at once would gain nothing, and
	// would only make other clients wait.
	crowded = 256
	// batchBuffer is the size of the buffers for lines and for results.
	batchBuffer = 16 << 10
)

// runBatch reads lines and starts their operations. The batch has one slot among the admitted requests. A further operation at once
// takes another slot if one is free; else the batch does that operation before it reads on.
func (a *api) runBatch(r *http.Request, in batchInput, q web.Query, under *pipeline) {
	returnBody, _ := q.Boolean("returnbody", false) // checked by checkBatch
	for {
		line, err := in.read()
		if errors.Is(err, io.EOF) {
			return
		}
		if err == nil && len(bytes.TrimSpace(line)) == 0 {
			continue
		}
		o, p := a.operationOf(line, err)
		if p != nil {
			under.add(keyName{}, 1).finish(a.counted("none", refused(p)))
			continue
		}
		weight := min(1+len(line)/weightBytes, heaviest)
		if o.op == "get" || returnBody || a.admission.Working() >= crowded {
			weight = heaviest
		}
		s := under.add(keyName{o.bucket, o.key}, weight)
		if !a.admission.TryEnter() {
			s.awaitTurn()
			s.finish(a.operate(r, o, q))
			continue
		}
		go func() {
			growStack(false)
			s.awaitTurn()
			res := a.operate(r, o, q)
			a.admission.Leave() // first: when all results are out, the batch has ended and must hold no slot
			s.finish(res)
		}()
	}
}

// operationOf parses a line, or describes the error that came in its place.
func (a *api) operationOf(line []byte, err error) (operation, *web.Problem) {
	if err == nil {
		return parseOperation(line)
	}
	if _, long := errors.AsType[*lineTooLong](err); long {
		return operation{}, web.NewProblem(http.StatusRequestEntityTooLarge, "too-large", err.Error())
	}
	return operation{}, a.lineFailure(err)
}

// growStack makes the runtime enlarge a new goroutine's stack once, while it is nearly empty. Otherwise the runtime copies the stack
// several times in the middle of a write, which takes a tenth of a batch's CPU. The size of the frame does the work, so callers
// pass false and nothing is written to it.
//
//go:noinline
func growStack(use bool) {
	if use {
		var frame [20 << 10]byte
		runtime.KeepAlive(&frame)
	}
}

// pipeline holds the operations of a batch from their start until their results are written. It bounds their weight, keeps
// those of one key in order, and yields the results in the order of the lines.
//
// One goroutine calls add and then close. Another one calls collect.
type pipeline struct {
	steps  chan *step
	shares chan struct{} // one for each unit of weight in the pipeline

	mu   sync.Mutex
	last map[keyName]*step // the newest step of each key in the pipeline
}

type keyName struct{ bucket, key string }

// step is one line of a batch.
type step struct {
	key    keyName
	weight int
	after  <-chan struct{} // done of the key's previous step; nil: there is none
	done   chan struct{}   // closed when result is set
	result resultJSON
}

func newPipeline() *pipeline {
	return &pipeline{steps: make(chan *step, batchWindow), shares: make(chan struct{}, batchWindow), last: map[keyName]*step{}}
}

// add waits for room, and appends a step. The caller must finish the step.
func (p *pipeline) add(key keyName, weight int) *step {
	for range weight {
		p.shares <- struct{}{}
	}
	s := &step{key: key, weight: weight, done: make(chan struct{})}
	p.mu.Lock()
	if previous := p.last[key]; previous != nil {
		s.after = previous.done
	}
	p.last[key] = s
	p.mu.Unlock()
	p.steps <- s
	return s
}

func (p *pipeline) close() { close(p.steps) }

// awaitTurn waits until the earlier operations of the step's key are done.
func (s *step) awaitTurn() {
	if s.after != nil {
		<-s.after
	}
}

func (s *step) finish(result resultJSON) {
	s.result = result
	close(s.done)
}

// collect writes the results into the spool, and closes it. If the client has gone, the spool refuses them and sendTo reports that.
func (p *pipeline) collect(to *spool) {
	defer to.close()
	out := bufio.NewWriterSize(to, batchBuffer)
	for s := range p.steps {
		<-s.done
		_, _ = out.Write(web.JSONLine(&s.result))
		p.remove(s)
		if len(p.steps) == 0 { // results that follow each other closely are sent together
			_ = out.Flush()
		}
	}
}

func (p *pipeline) remove(s *step) {
	p.mu.Lock()
	if p.last[s.key] == s {
		delete(p.last, s.key)
	}
	p.mu.Unlock()
	for range s.weight {
		<-p.shares
	}
}
