package main

import (
	"fmt"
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

// showProgress shows the progress until the function that it returns is called: a bar on a terminal, with messages above
// it, and otherwise a line every few seconds.
func (l *loader) showProgress() (end func()) {
	if n, _ := columns(l.s.err); n >= leastColumns {
		return l.bar()
	}
	return every(linePause, func() { fmt.Fprintln(l.s.err, l.status()) })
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

// status returns the counts of this run and an estimate of the rest.
func (l *loader) status() string {
	p := l.im.Progress()
	rate := float64(p.Acked) / max(time.Since(l.begun).Seconds(), 1e-3)
	return fmt.Sprintf("%d acknowledged, %.0f/s, %d retried, %d failed, %s", p.Acked, rate, l.retried.Load(), p.Failed, l.left(p.Offset, l.size))
}

// left is the share that is done and an estimate of the time for the rest.
func (l *loader) left(offset, size int64) string {
	if size <= 0 {
		return humanBytes(offset) + " read"
	}
	offset = min(offset, size) // decoded text may be longer than the file
	share := float64(offset) / float64(size)
	spent := time.Since(l.begun)
	done := offset - l.from
	if done <= 0 {
		return fmt.Sprintf("%.0f%%", 100*share)
	}
	eta := time.Duration(float64(spent) * float64(size-offset) / float64(done))
	return fmt.Sprintf("%.0f%%, %s left", 100*share, eta.Round(time.Second))
}

func (l *loader) bar() (end func()) {
	bars := mpb.New(mpb.WithOutput(l.s.err), mpb.WithWidth(48), mpb.WithRefreshRate(barPause))
	l.notes = bars
	var status atomic.Value // the decorator must not wait for the import, which may be waiting to print a message
	status.Store("")
	b := bars.AddBar(0, mpb.AppendDecorators(decor.Any(func(decor.Statistics) string { return status.Load().(string) })))
	update := func() {
		status.Store(" " + l.status())
		offset := l.im.Progress().Offset
		b.SetTotal(max(l.size, offset+1), false)
		b.SetCurrent(offset)
	}
	update()
	stop := every(barPause, update)
	return func() {
		stop()
		update()
		b.Abort(false)
		bars.Wait()
	}
}
