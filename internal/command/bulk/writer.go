package bulk

import (
	"cmp"
	"context"
	"errors"
	"hash/maphash"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/dunlindb/dunlin/client"
)

// Bounds of a Writer.
const (
	// batchLines is how many small lines a node does as one group. Further lines would wait for that group, and need commits of their own.
	batchLines = 128
	// batchBytes fits the read buffer of a node. nginx stops sending a request when the answer begins, so a node that
	// answers while it reads would wait in vain for the rest of a larger batch.
	batchBytes = 64 << 10
	// heldBytes bounds the records that are queued or being sent.
	heldBytes = 16 << 20

	defaultConcurrency = 8
	defaultGiveUp      = 2 * time.Minute
)

// Record is a key with the values to write to it.
type Record struct {
	Bucket, Key string
	Values      []Value // several become siblings; the newest is last

	// ID names the record. The Idempotency-Keys of its writes are made from it, so a write of an earlier run that arrives
	// late is not doubled. A node that remembers the ID proves nothing about the key: without Once, the Writer then reads the key
	// again, and writes what it lacks under a new key. Without an ID, each write gets a new key. So does a write that an lww
	// bucket cannot check for earlier attempts.
	ID string
	// Resent says that an earlier run may have sent the record under this ID, and got no answer. If the key holds the
	// value already, the Writer repeats that run's write, to have it acknowledged.
	Resent bool
	// Once says that a write which a node remembers under this ID is done, whatever the key holds now.
	Once bool
	// Done, if not nil, receives the result. Calls for different keys are concurrent. An error stops the Writer.
	Done func(Result) error
}

// Value is one value of a key.
type Value struct {
	Bytes           []byte
	ContentType     string
	ContentEncoding string
	Expires         time.Time // zero: the ttl of the bucket applies, unless NoTTL or WriterOptions.NoTTL is set
	NoTTL           bool
}

// Outcome says what became of a record.
type Outcome int

// The outcomes of a record.
const (
	Expired   Outcome = iota // no value was left to write
	Unchanged                // the key was left as it was
	Stored                   // a write was acknowledged
	Refused                  // a node will not take this record; Result.Err says why
)

// Result is the result of a record.
type Result struct {
	Outcome  Outcome
	Others   bool   // the key is left with a value that the record lacks
	Replaced bool   // under Replace, the key held a value
	Dropped  bool   // the bucket has no siblings, so only the last of the record's values stays
	Err      error  // of a refused record; its earlier values may be stored
	Bytes    int64  // of the values that were written
	Node     string // coordinator of the last write
	Acks     string // of the last write, such as "2/3"
}

// Existing says how a Writer treats the values that a key already has. All choices but Add read the key first,
// whatever the bucket's r. The read is not atomic with the write, except for Keep in a strong bucket.
//
// Values of an earlier record of the same Writer do not count as existing. Where a bucket has siblings, several records
// of one key become siblings under each choice, if fewer than recentCount keys lie between them.
type Existing int

// The choices for existing values. The state of an import stores their numbers.
const (
	Add        Existing = iota // write beside them
	AddMissing                 // write beside them, except for values that the key holds
	Keep                       // as AddMissing, but leave a key alone that holds a value which the record lacks
	Replace                    // replace them
	NoSiblings                 // as AddMissing, but refuse a record that would become a sibling of a value which it lacks
)

// ErrOtherValue is the refusal of a record under NoSiblings.
var ErrOtherValue = errors.New("the key holds another value")

// WriterOptions are the settings of a Writer. The zero value is usable.
type WriterOptions struct {
	Existing Existing
	// Empty promises that the buckets had no keys at the start. The Writer then reads only keys that it may have
	// written itself, until it meets a value of somebody else. With Keep, it still reads where a write would overwrite.
	Empty bool
	// NoTTL makes values without Expires last for ever. Otherwise they get the ttl of their bucket.
	NoTTL bool
	// SkipUnreadable refuses a record at once if too few of its replicas are alive for a read that it needs. Otherwise the
	// Writer waits for them.
	SkipUnreadable bool
	// NoType and Oversize are as in client.Write.
	NoType, Oversize bool
	// DryRun, if not nil, makes the Writer read as usual, and count its writes as stored without sending them. The function
	// returns the properties that a bucket would have.
	DryRun func(bucket string) client.Properties

	W, DW       string        // as in client.Write; strong buckets get neither
	Timeout     time.Duration // a node's time limit for one operation; 0: its default
	GiveUp      time.Duration // how long to repeat a failing operation; 0: two minutes
	Concurrency int           // requests at once; 0: 8
	OnRetry     func(error)   // called, concurrently, for each operation that the Writer repeats
	Note        func(string)  // called, concurrently, with a sentence about a lesser way in which the Writer goes on
}

// Writer writes records in batches. Write, Flush and Close must be called from one goroutine.
type Writer struct {
	client *client.Client
	opt    WriterOptions
	ctx    context.Context // its cause is the error that stopped the Writer
	stop   context.CancelCauseFunc

	seed    maphash.Seed
	lanes   []chan *task // a key always takes the same lane, which keeps its writes in order
	running sync.WaitGroup
	held    *semaphore.Weighted // bytes of unfinished records

	clock      func() error // asks once
	clockAhead atomic.Int64 // of this machine, in nanoseconds, if it exceeds ClockMargin
	noted      sync.Map     // the sentences that opt.Note has got

	kindsMu sync.Mutex
	kinds   map[string]bucketKind

	majorityUntil atomic.Int64 // Unix time in milliseconds until which reads do not wait for every replica

	written   keyFilter    // with opt.Empty: keys that may have been written
	accepted  recentKeys   // keys that hold the values of a finished record; under NoSiblings, those values
	mustRead  atomic.Bool  // opt.Empty does not hold
	noBatches atomic.Int64 // Unix time until which operations are sent one by one
}

// NewWriter starts a Writer, which stops when ctx ends. The Writer repeats failed requests itself, so c needs no more
// than its default of tries. The caller must call Close.
func NewWriter(ctx context.Context, c *client.Client, opt WriterOptions) *Writer {
	opt.Concurrency, opt.GiveUp = cmp.Or(opt.Concurrency, defaultConcurrency), cmp.Or(opt.GiveUp, defaultGiveUp)
	w := &Writer{client: c, opt: opt, seed: maphash.MakeSeed(), held: semaphore.NewWeighted(heldBytes)}
	w.kinds = map[string]bucketKind{}
	w.ctx, w.stop = context.WithCancelCause(ctx)
	w.clock = sync.OnceValue(w.askClock)
	if opt.Empty {
		w.written = newKeyFilter()
	}
	w.mustRead.Store(!opt.Empty)
	for range opt.Concurrency {
		lane := make(chan *task, 2*batchLines)
		w.lanes = append(w.lanes, lane)
		w.running.Go(func() { w.runLane(lane) })
	}
	return w
}

// Write queues r, whose values must not change until it is done. While the queue is full, Write waits, at most until ctx
// ends. After the Writer has stopped, Write returns the reason.
func (w *Writer) Write(ctx context.Context, r Record) error {
	if err := context.Cause(w.ctx); err != nil {
		return err
	}
	t := newTask(r, w.hashOf(r))
	if err := w.held.Acquire(ctx, t.weight); err != nil {
		return err
	}
	select {
	case w.lanes[t.hash%uint64(len(w.lanes))] <- t:
		return nil
	case <-ctx.Done():
		w.held.Release(t.weight)
		return ctx.Err()
	}
}

func (w *Writer) hashOf(r Record) uint64 {
	return maphash.Comparable(w.seed, [2]string{r.Bucket, r.Key})
}

// skip takes a record that an earlier run has written, so that later records of its key join it.
func (w *Writer) skip(r Record) {
	if len(r.Values) > 0 && w.opt.Existing != Keep { // Keep may have left the record out
		w.accept(&task{Record: r, hash: w.hashOf(r)})
	}
}

// note gives a sentence to opt.Note, once.
func (w *Writer) note(text string) {
	if _, given := w.noted.LoadOrStore(text, true); !given && w.opt.Note != nil {
		w.opt.Note(text)
	}
}

// Stopped is closed when the Writer has stopped.
func (w *Writer) Stopped() <-chan struct{} { return w.ctx.Done() }

// Flush waits for all queued records. If it returns nil, each of them has its result.
func (w *Writer) Flush() error {
	if err := w.held.Acquire(w.ctx, heldBytes); err == nil {
		w.held.Release(heldBytes)
	}
	return context.Cause(w.ctx)
}

// Close waits for all queued records and ends the Writer. It returns the error that stopped the Writer, if any.
func (w *Writer) Close() error {
	for _, lane := range w.lanes {
		close(lane)
	}
	w.running.Wait()
	defer w.stop(nil)
	return context.Cause(w.ctx)
}

// runLane writes the records of a lane, as many at a time as are waiting. After the Writer has stopped, it discards them.
func (w *Writer) runLane(lane <-chan *task) {
	var next *task // taken from the lane, but not part of the previous batch
	for {
		if next == nil {
			if next = <-lane; next == nil {
				return
			}
		}
		var batch []*task
		var weight int64
		batch, weight, next = gather(next, lane)
		if w.ctx.Err() == nil {
			if err := w.writeBatch(batch); err != nil {
				w.stop(err)
			}
		}
		w.held.Release(weight)
	}
}

// gather makes a batch of first and the records that wait behind it. It also returns the record that did not fit, if any.
// A batch has one bucket, and each key once, so that it can be repeated.
func gather(first *task, lane <-chan *task) (batch []*task, weight int64, next *task) {
	batch, weight = []*task{first}, first.weight
	keys := map[uint64]bool{first.hash: true}
	for len(batch) < batchLines && len(lane) > 0 {
		t := <-lane
		if keys[t.hash] || t.Bucket != first.Bucket || weight+t.weight > batchBytes {
			return batch, weight, t
		}
		batch, weight, keys[t.hash] = append(batch, t), weight+t.weight, true
	}
	return batch, weight, nil
}
