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

	leastColumns = 40 // of a terminal that a bar is drawn on
)

// position is how far some work is.
type position struct {
	done, total int64 // total is 0 or less if it is unknown
	text        string
}

// showProgress shows the position until end is called: as a bar on a terminal, and otherwise as a line every few seconds.
// Meanwhile, messages go to notes.
func showProgress(w io.Writer, now func() position) (notes io.Writer, end func()) {
	begun, from := time.Now(), now().done
	line := func(p position) string {
		if p.total <= 0 || p.done <= from {
			return p.text
		}
		done := min(p.done, p.total)
		left := time.Duration(float64(time.Since(begun)) * float64(p.total-done) / float64(p.done-from))
		return fmt.Sprintf("%s, %d%%, %s left", p.text, 100*done/p.total, left.Round(time.Second))
	}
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
