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
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/dunlindb/dunlin/client"
)

const (
	savePause = time.Second
	drainTime = 5 * time.Second // for the queued writes after an interrupt
)

var errInterrupted = errors.New("interrupted")

// RecordError is the refusal of a record whose key is known.
type RecordError struct {
	Key string
	error
}

// Unwrap returns the cause.
func (e RecordError) Unwrap() error { return e.error }

// ImportOptions describe an import. Errors name them by the flags of dunlin import.
type ImportOptions struct {
	Source
	Input io.Reader

	Cluster string // names the cluster in the state file
	Bucket  string
	Writer  WriterOptions // the import sets Empty and Note. Only NoSiblings passes over the records of a run that has ended

	State   string // file for the progress; empty: none
	Restart bool   // ignore the progress in State
	Acked   string // file that gets a line for each acknowledged record; empty: none

	// Note receives a sentence about a part of the input that is not stored as it stands. Refused receives the place and
	// the cause of a refused record. They are not called concurrently.
	Note    func(text string)
	Refused func(at string, err error)
}

// Progress says how far a run is.
type Progress struct {
	Records int64 // that are finished
	Done    int64 // bytes of the input whose records are finished
	Bytes   int64 // of the values that were written

	Acked, Unchanged, Kept, Expired, Failed int64 // records by their result
	Conflicts                               int64 // failed records whose key holds another value
	Unread                                  int64 // failed records whose key an absent replica may hold

	Skipped int64 // unchanged records that an earlier run has finished
	NoTTL   int64 // stored records that never expire, although the bucket has a ttl

	Siblings   int64  // stored or unchanged records whose key holds other values, too
	SiblingKey string // of one of them
}

// Import is one run that writes the records of an input to a bucket.
type Import struct {
	opt    ImportOptions
	source *source
	reader recordReader
	spool  spool
	kind   bucketKind
	keys   recentKeys // of the records so far, until one comes twice

	resumed bool  // an earlier run was stopped
	earlier int64 // its state.Through
	idle    bool  // earlier runs have finished the whole input

	mu         sync.Mutex // guards all below
	state      state
	superseded *finished // stands in for state.Finished in the file; see beginOtherInput
	progress   Progress
	noted      struct{ dropped, twice bool } // the notes that the user has
	last       int64                         // number of the record that was read last
	pending    map[int64]bool                // numbers of the records that wait for their result
	acked      *os.File                      // nil without opt.Acked
	ackText    *bufio.Writer
}

// OpenImport reads the state of an earlier run, and recognises the format of the input.
func OpenImport(opt ImportOptions) (_ *Import, err error) {
	im := &Import{opt: opt, source: &source{Source: opt.Source}, pending: map[int64]bool{}}
	if im.state, im.resumed, err = readState(opt); err != nil {
		return nil, err
	}
	im.earlier = im.state.Through
	in, err := im.checkInput()
	if err == nil {
		im.reader, err = im.source.open(in)
	}
	if err == nil {
		err = im.save()
	}
	if err != nil {
		im.spool.close()
		return nil, err
	}
	return im, nil
}

// Resumes reports whether an earlier run has finished a part of the input.
func (im *Import) Resumes() bool { return im.earlier > 0 }

// Progress returns the counts so far. It is safe for concurrent use.
func (im *Import) Progress() Progress {
	im.mu.Lock()
	defer im.mu.Unlock()
	return im.progress
}

// Run writes records until the input ends, a write fails for good, or ctx ends. In the last case, queued writes get a few
// seconds to finish. Run saves the progress every second and at its end.
func (im *Import) Run(ctx context.Context, c *client.Client) (err error) {
	defer im.spool.close()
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
	opt.Empty = isEmpty(ctx, c.Bucket(im.opt.Bucket))
	opt.Note = func(text string) {
		im.mu.Lock()
		defer im.mu.Unlock()
		im.opt.Note(text)
	}
	w := NewWriter(writing, c, opt)
	if err := im.checkBucket(w); err != nil {
		_ = w.Close() // it has no records
		if ctx.Err() != nil {
			return errInterrupted
		}
		return err
	}
	im.mu.Lock()
	im.progress.Failed = im.state.Finished.Failed
	im.mu.Unlock()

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
		err = errInterrupted
	case err == nil:
		err = readErr
	}
	im.state.Complete = err == nil
	return errors.Join(err, im.save())
}

// isEmpty reports whether a short listing shows that the bucket has no keys.
func isEmpty(ctx context.Context, b *client.Bucket) bool {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	page, err := b.List(ctx, client.List{Limit: 1, R: "all"})
	return err == nil && len(page.Entries) == 0 && page.Next == "" && !page.Degraded
}

// line is a record as it comes from the input.
type line struct {
	Record
	number int64 // counts all records from 1, blank ones included
	at     place
	length int64 // in bytes, with the line end
	digest string
	blank  bool
	notes  []string
	err    error // a badRecord, or the fault that ends the input
}

// pump reads and parses the records. Nobody waits for it, because a read of a pipe cannot be interrupted.
func (im *Import) pump(ctx context.Context, out chan<- line) {
	defer close(out)
	for number := int64(1); ; number++ {
		text, length, err := im.reader.next()
		if errors.Is(err, io.EOF) {
			return
		}
		l := line{number: number, at: im.reader.at(), length: length, digest: digest(text), err: err}
		if l.blank = err == nil && len(bytes.TrimSpace(text)) == 0; err == nil && !l.blank {
			if l.Record, err = im.source.parse(text); err != nil {
				l.Values, l.err = nil, badRecord{err}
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

// feed gives the records to w.
func (im *Import) feed(ctx context.Context, w *Writer) error {
	in := make(chan line)
	go im.pump(ctx, in)
	for {
		var l line
		var more bool
		select {
		case l, more = <-in:
		case <-ctx.Done():
		}
		if !more {
			return ctx.Err()
		}
		if l.err != nil && !isBadRecord(l.err) {
			return InputError{fmt.Errorf("reading %s: %w (the rest of the file is not stored)", im.opt.Name, l.err)}
		}
		if l.Bucket = im.opt.Bucket; !im.admit(l) {
			w.skip(l.Record)
			continue
		}
		im.noteSecondRecord(l, w.hashOf(l.Record))
		l.Once = im.resumed && !im.state.Reused
		l.ID = fmt.Sprintf("%s\x00%s\x00%d\x00%s", im.state.Source, im.opt.Bucket, l.number, l.digest)
		l.Resent, l.Done = im.resumed && l.number > im.earlier, func(r Result) error { return im.finish(l, r) }
		if err := w.Write(ctx, l.Record); err != nil {
			return err
		}
	}
}

// admit reports whether l is to be written. It finishes a record that is blank, faulty, or finished by an earlier run.
func (im *Import) admit(l line) bool {
	im.mu.Lock()
	defer im.mu.Unlock()
	for _, note := range l.notes {
		im.opt.Note(note)
	}
	im.last = l.number
	switch open := im.state.Finished.begin(l); {
	case l.blank:
		im.state.Finished.end(l.number)
		im.progress.Done += l.length
		return false
	case !open:
		im.progress.Done += l.length
		im.progress.Records++
		im.progress.Unchanged++
		im.progress.Skipped++
		return false
	case l.err != nil:
		im.progress.Done += l.length
		im.progress.Records++
		im.progress.Failed++
		im.refuse(l, l.err)
		return false
	}
	im.pending[l.number], im.superseded = true, nil
	return true
}

func (im *Import) refuse(l line, err error) {
	if l.Key != "" {
		err = RecordError{l.Key, err}
	}
	im.opt.Refused(l.at.String(), err)
}

// noteSecondRecord tells the user, once, that a record replaces an earlier one. hash is of the record's key.
func (im *Import) noteSecondRecord(l line, hash uint64) {
	im.mu.Lock()
	defer im.mu.Unlock()
	if im.noted.twice || im.kind.siblings { // Progress counts siblings
		return
	}
	if im.noted.twice = im.keys.has(hash); im.noted.twice {
		im.opt.Note(fmt.Sprintf("%s: an earlier record has the key %q, too; a bucket without siblings keeps one value", l.at, shorten(l.Key)))
	}
	im.keys.add(hash)
}

// finish counts the result of a record.
func (im *Import) finish(l line, r Result) error {
	im.mu.Lock()
	defer im.mu.Unlock()
	p := &im.progress
	p.Bytes += r.Bytes
	kept := r.Outcome == Unchanged && r.Others && im.opt.Writer.Existing == Keep
	switch {
	case r.Outcome == Stored:
		p.Acked++
		if im.kind.hasTTL && slices.ContainsFunc(l.Values, func(v Value) bool { return v.NoTTL }) {
			p.NoTTL++
		}
		if err := im.logAck(l, r); err != nil {
			return fmt.Errorf("--acked: %w", err)
		}
	case kept:
		p.Kept++
	case r.Outcome == Unchanged:
		p.Unchanged++
	case r.Outcome == Expired:
		p.Expired++
	default:
		if p.Failed++; errors.Is(r.Err, ErrOtherValue) {
			p.Conflicts++
		} else if errors.Is(r.Err, ErrReplicaAway) {
			p.Unread++
		}
		im.refuse(l, r.Err)
	}
	if r.Outcome != Refused {
		im.state.Finished.end(l.number)
	}
	if r.Others && !kept && r.Outcome != Refused {
		p.Siblings, p.SiblingKey = p.Siblings+1, l.Key
	}
	if r.Dropped && !im.noted.dropped {
		im.noted.dropped = true
		im.opt.Note(fmt.Sprintf("%s: the bucket has no siblings, so only the newest value of a record is stored", l.at))
	}
	p.Done += l.length
	p.Records++
	delete(im.pending, l.number)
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
	through := im.last
	for number := range im.pending {
		through = min(through, number-1)
	}
	im.state.Through = max(through, im.earlier)
	st := im.state
	if im.superseded != nil {
		st.Finished = *im.superseded
	}
	if err := st.write(im.opt.State); !im.idle { // an idle run has nothing to lose, and its directory may be read-only
		return err
	}
	return nil
}
