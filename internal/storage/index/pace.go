package index

import (
	"sync"
	"sync/atomic"
	"time"
)

// pace keeps compactions from taking the processors away from requests. badger builds up to thirteen tables at once, each
// on a goroutine that does nothing else, and Go lets each of them run for 10 ms before anything that became ready
// meanwhile: with two processors, each step of a request waited for 50 to 170 ms. Paced, about one table is built at a
// time for four processors.
type pace struct {
	index  atomic.Pointer[Index] // nil while it is being opened
	paused func(time.Duration)
	turns  chan struct{} // one for each goroutine that pauses; others wait for them
	stop   chan struct{}
	end    func() // ends all pauses; may be called again
}

func newPace(processors int, paused func(time.Duration)) *pace {
	stop := make(chan struct{})
	return &pace{paused: paused, turns: make(chan struct{}, max(1, processors/4)), stop: stop, end: sync.OnceFunc(func() { close(stop) })}
}

const (
	pauseFactor  = 4 // times what a table took; about half of that again goes into building its file
	longestPause = 200 * time.Millisecond
	// urgentTables is the number of tables in level 0 with which compactions go on unpaced: between Settings.Level0 and
	// Settings.Level0Most, nearer the first.
	urgentTables = 14
)

// pause returns when the next table may be merged.
func (p *pace) pause(took time.Duration) {
	select {
	case p.turns <- struct{}{}:
	case <-p.stop:
		return
	}
	defer func() { <-p.turns }()
	if p.urgent() {
		return
	}
	length := min(pauseFactor*max(took, time.Millisecond), longestPause) // it was rounded
	timer := time.NewTimer(length)
	defer timer.Stop()
	select {
	case <-timer.C:
		p.paused(length)
	case <-p.stop:
	}
}

func (p *pace) urgent() bool {
	x := p.index.Load()
	return x != nil && (x.compacting.Load() != nil || x.tables().Level0Tables >= urgentTables)
}
