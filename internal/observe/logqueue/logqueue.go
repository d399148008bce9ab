// Package logqueue keeps a node running while its log cannot be written: the log's disk has stalled, or the log's reader has stopped.
//
// It knows nothing of what the lines say. A Writer owns one goroutine while it has lines to write.
package logqueue

import (
	"bytes"
	"io"
	"sync"
	"time"
)

const (
	// patience is how long a line may take before its writer goes on without it.
	patience = 250 * time.Millisecond
	// maxBytes bounds the lines that wait. Later ones are dropped.
	maxBytes = 8 << 20
)

// Writer passes lines on in their order. It is safe for concurrent use.
type Writer struct {
	out     io.Writer
	dropped func(lines int)

	mu      sync.Mutex
	queue   []line
	bytes   int
	lost    int
	stalled bool          // a line was late, and the queue has not been empty since
	idle    chan struct{} // closed when the goroutine ends; nil: none runs
}

type line struct {
	text    []byte
	written chan struct{}
}

// New returns a Writer to out. When out takes lines again after some were dropped, the Writer calls dropped, which may write a line.
func New(out io.Writer, dropped func(lines int)) *Writer { return &Writer{out: out, dropped: dropped} }

// Write returns when the line is written, so a crash loses no line. While the output is stalled, Write returns at once. It never fails.
func (w *Writer) Write(text []byte) (int, error) {
	if written := w.add(text); written != nil {
		select {
		case <-written:
		case <-time.After(patience):
			w.mu.Lock()
			w.stalled = w.idle != nil
			w.mu.Unlock()
		}
	}
	return len(text), nil
}

// add queues a line. It returns nil if the caller must not wait for that line.
func (w *Writer) add(text []byte) <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.bytes > 0 && w.bytes+len(text) > maxBytes {
		w.lost++
		return nil
	}
	l := line{bytes.Clone(text), make(chan struct{})}
	w.queue, w.bytes = append(w.queue, l), w.bytes+len(text)
	if w.idle == nil {
		w.idle = make(chan struct{})
		go w.drain(w.idle)
	}
	if w.stalled {
		return nil
	}
	return l.written
}

func (w *Writer) drain(idle chan struct{}) {
	defer close(idle)
	w.mu.Lock()
	for len(w.queue) > 0 {
		l := w.queue[0]
		w.queue[0], w.queue = line{}, w.queue[1:]
		w.mu.Unlock()
		_, _ = w.out.Write(l.text) // a node runs on without a log
		close(l.written)
		w.mu.Lock()
		w.bytes -= len(l.text)
	}
	lost := w.lost
	w.lost, w.stalled, w.idle = 0, false, nil
	w.mu.Unlock()
	if lost > 0 {
		w.dropped(lost)
	}
}

// Flush waits until the lines that were queued are written, or until the limit has passed.
func (w *Writer) Flush(limit time.Duration) {
	w.mu.Lock()
	idle := w.idle
	w.mu.Unlock()
	if idle != nil {
		select {
		case <-idle:
		case <-time.After(limit):
		}
	}
}
