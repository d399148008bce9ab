package main

import (
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"github.com/vbauerster/mpb/v8"
	"github.com/vbauerster/mpb/v8/decor"
)

const (
	barPause  = 200 * time.Millisecond
	linePause = 5 * time.Second
	stallTime = 4 * time.Second // below linePause, so that two lines in a row show a stall

	leastColumns = 40 // of a terminal that a bar is drawn on
)

// position is how far some work is.
type position struct {
	done, total int64 // total is 0 or less if it is unknown
	text        string
}

// estimate predicts the end of some work from its rate so far. It is not safe for concurrent use.
type estimate struct {
	begun, moved time.Time // moved is when line first saw last
	from, last   int64
}

func newEstimate(done int64) *estimate {
	now := time.Now()
	return &estimate{begun: now, moved: now, from: done, last: done}
}

// line describes p. While the work is stalled, it says so and predicts nothing.
func (e *estimate) line(p position) string {
	if p.done != e.last {
		e.last, e.moved = p.done, time.Now()
	}
	if p.total <= 0 || p.done <= e.from {
		return p.text
	}
	done := min(p.done, p.total)
	text := fmt.Sprintf("%s, %d%%", p.text, 100*done/p.total)
	if idle := time.Since(e.moved); idle >= stallTime {
		return fmt.Sprintf("%s, no progress for %s", text, idle.Round(time.Second))
	}
	left := time.Duration(float64(time.Since(e.begun)) * float64(p.total-done) / float64(p.done-e.from))
	return fmt.Sprintf("%s, %s left", text, left.Round(time.Second))
}

// showProgress shows the position until end is called: as a bar on a terminal, and otherwise as a line every few seconds.
// Meanwhile, messages go to notes.
func showProgress(w io.Writer, now func() position) (notes io.Writer, end func()) {
	line := newEstimate(now().done).line
	if n, _ := columns(w); n < leastColumns {
		return w, every(linePause, func() { fmt.Fprintln(w, line(now())) })
	}
	bars := mpb.New(mpb.WithOutput(w), mpb.WithWidth(24), mpb.WithRefreshRate(barPause))
	var text atomic.Value // the decorator must not call now: that may wait for a goroutine which is writing a message
	text.Store("")
	bar := bars.AddBar(0, mpb.AppendDecorators(decor.Any(func(decor.Statistics) string { return text.Load().(string) })))
	update := func() {
		p := now()
		text.Store(" " + line(p))
		bar.SetTotal(max(p.total, p.done+1), false)
		bar.SetCurrent(p.done)
	}
	update()
	stop := every(barPause, update)
	return bars, func() {
		stop()
		bar.Abort(true)
		bars.Wait()
	}
}

// every calls f once each pause until the function that it returns is called,
// which waits for the last call.
func every(pause time.Duration, f func()) (end func()) {
	stop, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		tick := time.NewTicker(pause)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				f()
			case <-stop:
				return
			}
		}
	}()
	return func() {
		close(stop)
		<-done
	}
}
