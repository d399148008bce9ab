package bulk

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/dunlindb/dunlin/client"
)

const (
	savePause = time.Second
	drainTime = 5 * time.Second // for the queued writes after an interrupt
	maxAhead  = 1 << 16         // records that may be read beyond an unfinished one
)

// ImportOptions describe an import. Errors name them by the flags of dunlin import.
type ImportOptions struct {
	Source
	Input io.Reader
	Size  int64 // of Input in bytes; -1: unknown

	Cluster string // names the cluster in the state file
	Bucket  string
	Writer  WriterOptions // the import sets Existing and Empty

	State   string // file for the progress; empty: none
	Restart bool   // ignore the progress in State
	Acked   string // file that gets a line for each acknowledged record; empty: none

	// Note receives a sentence about a part of the input that is not stored as it stands. Refused receives the place and
	// the cause of a refused record. They are not called concurrently.
	Note    func(text string)
	Refused func(at string, err error)
}

// Progress says how far an import is.
type Progress struct {
	Records, Failed int64 // finished and refused, earlier runs included
	Offset          int64 // bytes of the input that are finished, earlier runs included

	Acked, Unchanged, Expired int64 // records of this run
	Bytes                     int64 // of the values that this run has written
}

// Import is one run that writes the records of an input to a bucket. It writes a value unless the key holds it already.
type Import struct {
	opt    ImportOptions
	source *source
	reader recordReader

	mu      sync.Mutex // guards all below
	room    *sync.Cond // signals that state.Through has advanced
	state   *state
	run     Progress // the counts of this run
	acked   *os.File // nil without opt.Acked
	ackText *bufio.Writer
}

// OpenImport reads the progress of earlier runs and passes over the records that they have finished.
func OpenImport(opt ImportOptions) (_ *Import, err error) {
	im := &Import{opt: opt, source: &source{Source: opt.Source}}
	im.room = sync.NewCond(&im.mu)
	if im.state, err = readState(opt); err != nil {
		return nil, err
	}
	if im.reader, err = im.source.open(opt.Input); err != nil {
		return nil, err
	}
	if err := im.state.skip(im.reader); err != nil {
		return nil, err
	}
	if im.Complete() {
		return im, nil
	}
	return im, im.save()
}

// Complete reports whether earlier runs have finished the input. Call it before Run.
func (im *Import) Complete() bool { return im.state.complete() }

// ResumesAfter names the place up to which earlier runs have finished the input, or returns "". Call it before Run.
func (im *Import) ResumesAfter() string {
	if im.state.Through == 0 {
		return ""
	}
	return im.reader.at().String()
}

// Progress returns the counts so far. It is safe for concurrent use.
func (im *Import) Progress() Progress {
	im.mu.Lock()
	defer im.mu.Unlock()
	p, st := im.run, im.state
	p.Records, p.Failed, p.Offset = st.Through+int64(len(st.Done))-st.Blank, st.Failed, st.Offset
	return p
}

// Run writes records until the input ends, a write fails for good, or ctx ends. In the last case, queued writes get a few
// seconds to finish. Run saves the progress every second and at its end.
func (im *Import) Run(ctx context.Context, c *client.Client) (err error) {
	if im.opt.Acked != "" {
		if im.acked, err = os.OpenFile(im.opt.Acked, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644); err != nil {
			return fmt.Errorf("--acked: %w", err)
		}
		im.ackText = bufio.NewWriter(im.acked)
		defer func() { err = errors.Join(err, im.acked.Close()) }()
	}
	writing, stopWriting := context.WithCancel(context.WithoutCancel(ctx))
	defer stopWriting()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(drainTime, stopWriting) })()
	opt := im.opt.Writer
	opt.Existing, opt.Empty = AddMissing, isEmpty(ctx, c.Bucket(im.opt.Bucket))
	w := NewWriter(writing, c, opt)

	reading, stopReading := context.WithCancel(ctx)
	defer stopReading()
	var saver sync.WaitGroup
	saver.Go(func() {
		defer stopReading()
		for tick := time.Tick(savePause); ; {
			select {
			case <-tick:
				_ = im.save() // the last save reports a failure
			case <-w.Stopped():
				return
			}
		}
	})
	readErr := im.feed(reading, w)
	err = w.Close()
	saver.Wait()
	switch {
	case ctx.Err() != nil:
		err = errors.New("interrupted")
	case err == nil:
		err = readErr
	}
	return errors.Join(err, im.save())
}

// isEmpty reports whether a short listing shows that the bucket has no keys.
func isEmpty(ctx context.Context, b *client.Bucket) bool {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	page, err := b.List(ctx, client.List{Limit: 1})
	return err == nil && len(page.Entries) == 0 && page.Next == "" && !page.Degraded
}

// line is a record as it comes from the input.
type line struct {
	Record
	number int64 // counts all records from 1, blank ones included
	at     place
	mark   mark
	blank  bool
	notes  []string
	err    error // a badRecord, or the fault that ends the input
}

// pump reads and parses the records from number first on. Nobody waits for it, because a read of a pipe cannot be
// interrupted.
func (im *Import) pump(ctx context.Context, first int64, out chan<- line) {
	defer close(out)
	for number := first; ; number++ {
		text, length, err := im.reader.next()
		if errors.Is(err, io.EOF) {
			return
		}
		l := line{number: number, at: im.reader.at(), mark: mark{length, digest(text)}, err: err}
		if l.blank = err == nil && len(bytes.TrimSpace(text)) == 0; err == nil && !l.blank {
			if l.Record, err = im.source.parse(text); err != nil {
				l.Record, l.err = Record{}, badRecord{err}
			}
		}
		if int64(len(text)) > 2*ValueBytes(l.Values)+256 { // the Writer counts only the values, so they must not keep a long line alive
			for i, v := range l.Values {
				l.Values[i].Bytes = bytes.Clone(v.Bytes)
			}
		}
		l.notes = im.source.takeNotes()
		select {
		case out <- l:
		case <-ctx.Done():
			return
		}
		if l.err != nil && !isBadRecord(l.err) {
			return
		}
	}
}

// feed gives the unfinished records to w.
func (im *Import) feed(ctx context.Context, w *Writer) error {
	defer context.AfterFunc(ctx, func() {
		im.mu.Lock()
		defer im.mu.Unlock()
		im.room.Broadcast()
	})()
	last := im.state.Through
	in := make(chan line)
	go im.pump(ctx, last+1, in)
	for {
		var l line
		var more bool
		select {
		case l, more = <-in:
		case <-ctx.Done():
			return ctx.Err()
		}
		if !more {
			im.mu.Lock()
			im.state.Ended, im.state.Lines = ctx.Err() == nil, last
			im.mu.Unlock()
			return nil
		}
		if l.err != nil && !isBadRecord(l.err) {
			return InputError{fmt.Errorf("reading %s: %w (the rest of the file is not stored)", im.opt.Name, l.err)}
		}
		if last = l.number; !im.admit(ctx, l) {
			continue
		}
		l.Bucket, l.ID = im.opt.Bucket, fmt.Sprintf("%s\x00%s\x00%d\x00%s", im.state.Source, im.opt.Bucket, l.number, l.mark.digest)
		l.Resent, l.Done = im.state.resumed, func(r Result) error { return im.finish(l, r) }
		if err := w.Write(ctx, l.Record); err != nil {
			return err
		}
	}
}

// admit waits until l is not too far ahead, and reports whether it is to be written. It finishes a record that is blank,
// faulty, or finished by an earlier run.
func (im *Import) admit(ctx context.Context, l line) bool {
	im.mu.Lock()
	defer im.mu.Unlock()
	for l.number > im.state.Through+maxAhead && ctx.Err() == nil {
		im.room.Wait()
	}
	for _, note := range l.notes {
		im.opt.Note(note)
	}
	switch {
	case im.state.Done[l.number] == l.mark.digest:
	case l.blank:
		im.state.Blank++
	case l.err != nil:
		im.state.Failed++
		im.opt.Refused(l.at.String(), l.err)
	default:
		return true
	}
	im.state.finish(l.number, l.mark)
	return false
}

// finish counts the result of a record.
func (im *Import) finish(l line, r Result) error {
	im.mu.Lock()
	defer im.mu.Unlock()
	im.run.Bytes += r.Bytes
	switch r.Outcome {
	case Stored:
		im.run.Acked++
		if err := im.logAck(l, r); err != nil {
			return fmt.Errorf("--acked: %w", err)
		}
	case Unchanged:
		im.run.Unchanged++
	case Expired:
		im.run.Expired++
	case Refused:
		im.state.Failed++
		im.opt.Refused(l.at.String(), r.Err)
	}
	im.state.finish(l.number, l.mark)
	im.room.Broadcast()
	return nil
}

func (im *Import) logAck(l line, r Result) error {
	if im.acked == nil {
		return nil
	}
	key, encoding := encode([]byte(l.Key), !isText([]byte(l.Key)))
	return json.NewEncoder(im.ackText).Encode(struct {
		Key      string `json:"key"`
		Encoding string `json:"key_encoding,omitempty"`
		Node     string `json:"node"`
		Acks     string `json:"acks,omitempty"`
		Line     int64  `json:"line"`
	}{string(key), encoding, r.Node, r.Acks, l.number})
}

// save stores the progress. It syncs the acknowledged keys first, so that their file has all that the state counts.
func (im *Import) save() error {
	im.mu.Lock()
	defer im.mu.Unlock()
	if im.acked != nil {
		err := im.ackText.Flush()
		if err == nil {
			err = im.acked.Sync()
		}
		if err != nil && !errors.Is(err, syscall.EINVAL) { // a pipe cannot be synced
			return fmt.Errorf("--acked: %w", err)
		}
	}
	if im.opt.State == "" {
		return nil
	}
	return im.state.write(im.opt.State)
}
