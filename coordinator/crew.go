package coordinator

import (
	"fmt"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"
)

// crew runs the goroutines of one group. If one of them panics, so does wait: the panic reaches the handler of the request, as that
// of a single request does, and does not end the process.
type crew struct {
	running  sync.WaitGroup
	panicked atomic.Pointer[string]
}

func (w *crew) start(f func()) {
	w.running.Go(func() {
		defer func() {
			if v := recover(); v != nil {
				w.panicked.Store(new(fmt.Sprintf("%v\n%s", v, debug.Stack())))
			}
		}()
		f()
	})
}

func (w *crew) wait() {
	w.running.Wait()
	if p := w.panicked.Load(); p != nil {
		panic(*p)
	}
}

// inTurn calls f for one item after the other, and returns when all calls have. If that takes longer than patience, each remaining
// call gets a goroutine. So calls that wait for the same event share one goroutine, and a call that is stuck holds up no other for long.
func inTurn[T any](items []T, patience time.Duration, f func(T)) {
	var next atomic.Int64
	take := func(do func(T)) {
		for i := next.Add(1) - 1; i < int64(len(items)); i = next.Add(1) - 1 {
			do(items[i])
		}
	}
	var others crew
	others.running.Add(1) // for the timer
	timer := time.AfterFunc(patience, func() {
		defer others.running.Done()
		take(func(item T) { others.start(func() { f(item) }) })
	})
	defer others.wait()
	take(f)
	if timer.Stop() {
		others.running.Done()
	}
}
