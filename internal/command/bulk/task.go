package bulk

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"hash/maphash"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/dunlindb/dunlin/client"
)

// siblingsOfAKey is how many values a node lets writes add to a key, without the parameter oversize.
const siblingsOfAKey = 100

// task is a record on its way through a Writer. Each of its values takes one step: a read, if needed, and a write.
type task struct {
	Record
	hash   uint64 // of the bucket and the key
	weight int64  // its share of heldBytes
	step   int    // index of the value that is next
	result Result

	named    bool           // the writes are named after the ID, which an earlier run may have used
	repeated *client.Result // the acknowledgement that made the record start over; nil: none
	existing Existing       // what this record does with existing values; see choose
	waits    bool           // the cluster has refused an unchecked write, so the record waits for its replicas

	read      bool             // the key was read in this step
	unread    bool             // too few replicas answered that read
	held      []client.Sibling // live values that the read found
	context   string           // of the read
	conflicts bool             // the write only asks whether a node remembers it; otherwise the record is refused
}

func newTask(r Record, hash uint64) *task {
	size := 0
	for _, v := range r.Values {
		size += lineBytes(client.Op{Bucket: r.Bucket, Key: r.Key, Value: v.Bytes, ContentType: v.ContentType})
	}
	size = max(size, lineBytes(client.Op{Bucket: r.Bucket, Key: r.Key}))
	return &task{Record: r, hash: hash, named: r.ID != "", weight: int64(min(size, heldBytes))}
}

func (t *task) finished() bool {
	return t.step >= len(t.Values) || t.result.Outcome == Refused
}

func (t *task) expires() bool {
	return slices.ContainsFunc(t.Values, func(v Value) bool { return !v.Expires.IsZero() })
}

// writeBatch takes the records through their steps and reports their results.
func (w *Writer) writeBatch(batch []*task) error {
	kind, err := w.kindOf(batch[0].Bucket)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(batch, (*task).expires) {
		if err := w.checkClock(batch); err != nil {
			return err
		}
	}
	for {
		var open []*task
		for _, t := range batch {
			if !t.finished() {
				open = append(open, t)
				continue
			}
			if t.result.Outcome == Stored || t.result.Outcome == Unchanged && w.opt.Existing != Keep {
				w.accept(t)
			}
			// The second read has found the value whose write was acknowledged.
			if r := t.repeated; r != nil && t.result.Outcome == Unchanged && (t.existing != Keep || !t.result.Others) {
				t.result.Outcome, t.result.Bytes, t.result.Node, t.result.Acks = Stored, ValueBytes(t.Values), r.Node, r.Acks
			}
			t.result.Dropped = kind.overwrites && len(t.Values) > 1 && t.result.Outcome == Stored
			if t.Done != nil {
				if err := t.Done(t.result); err != nil {
					return err
				}
			}
		}
		if batch = open; len(batch) == 0 {
			return nil
		}
		if err := w.readStep(kind, batch); err != nil {
			return err
		}
		if err := w.writeStep(kind, batch); err != nil {
			return err
		}
	}
}

// readStep reads the keys whose next write depends on what they hold.
func (w *Writer) readStep(kind bucketKind, batch []*task) error {
	var tasks []*task
	var ops []client.Op
	for _, t := range batch {
		t.held, t.context, t.conflicts, t.unread = nil, "", false, false
		if t.read = w.needsRead(kind, t); t.read {
			tasks, ops = append(tasks, t), append(ops, client.Op{Op: "get", Bucket: t.Bucket, Key: t.Key})
		}
	}
	optional := w.mayGoUnchecked(kind, tasks)
	results, err := w.read(kind, ops, optional)
	if err == nil && w.needsEveryReplica(kind) {
		err = w.findHeld(kind, tasks, ops, results)
	}
	for i, r := range results {
		t := tasks[i]
		t.context, t.unread = r.Context, r.Degraded
		switch {
		case r.Status == http.StatusOK:
			t.held = []client.Sibling{{Value: r.Value, ContentType: r.ContentType, ContentEncoding: r.ContentEncoding, Expires: r.Expires}}
		case r.Status == http.StatusMultipleChoices:
			t.held = slices.DeleteFunc(r.Siblings, func(s client.Sibling) bool { return s.Deleted })
		case optional && replicaAway(r.Problem):
			t.unread = true
		case replicaAway(r.Problem):
			t.result.Outcome, t.result.Err = Refused, fmt.Errorf("%w; try again when all members are up", ErrReplicaAway)
		case r.Status != http.StatusNotFound:
			t.result.Outcome, t.result.Err = Refused, r.Problem
		}
	}
	return err
}

func (w *Writer) needsRead(kind bucketKind, t *task) bool {
	if w.opt.Existing == Add || t.existing == Replace && t.result.Outcome == Stored {
		return false
	}
	return w.mayDestroy(kind) || w.mustRead.Load() || w.written.add(t.hash)
}

// accept remembers a record whose values its key holds now.
func (w *Writer) accept(t *task) {
	if w.opt.Existing != NoSiblings {
		w.accepted.add(t.hash)
		return
	}
	for _, v := range t.Values {
		w.accepted.add(t.hash ^ maphash.Bytes(w.seed, v.Bytes))
	}
}

// followsOwn reports whether the record joins earlier records of its key. Under NoSiblings, the key must hold nothing else.
func (w *Writer) followsOwn(t *task) bool {
	if w.opt.Existing != NoSiblings {
		return w.accepted.has(t.hash)
	}
	return !slices.ContainsFunc(t.held, func(s client.Sibling) bool {
		own := slices.ContainsFunc(t.Values, func(v Value) bool { return v.Equals(s) })
		return !own && !w.accepted.has(t.hash^maphash.Bytes(w.seed, s.Value))
	})
}

// choose decides, after the first read of a key, what its record does with the existing values.
func (w *Writer) choose(kind bucketKind, t *task) Existing {
	existing := w.opt.Existing
	if kind.siblings && existing != Add && w.followsOwn(t) {
		existing = AddMissing
	}
	switch {
	case existing != AddMissing && existing != NoSiblings:
		return existing
	case kind.typeName != "": // a read does not show whether an equal value has the bucket's type yet
		return Replace
	case kind.overwrites && t.holdsOther(), !t.holdsOther() && t.holdsOtherExpiry(w.opt.NoTTL || kind.noTTL):
		return Replace
	case !kind.siblings:
		return AddMissing
	}
	return existing
}

// writeStep writes the next value of each record, or passes over it.
func (w *Writer) writeStep(kind bucketKind, batch []*task) error {
	var tasks [2][]*task // with the bucket's ttl, and without
	var ops [2][]client.Op
	for _, t := range batch {
		if t.step == 0 {
			t.existing = w.choose(kind, t)
			if t.existing == Replace && kind.siblings && !w.opt.Oversize && len(t.Values) > siblingsOfAKey {
				// The first write would delete what the key holds, and a node would refuse the last ones.
				t.result.Outcome, t.result.Err = Refused, fmt.Errorf("the record has more than %d siblings; merge them first", siblingsOfAKey)
			}
		}
		if op, needed := t.nextWrite(kind); needed {
			group := 0
			if w.opt.NoTTL || t.Values[t.step].NoTTL {
				group = 1
			}
			tasks[group], ops[group] = append(tasks[group], t), append(ops[group], op)
		}
		t.step++
	}
	if err := w.write(kind, tasks[0], ops[0], params{strong: kind.strong}); err != nil {
		return err
	}
	return w.write(kind, tasks[1], ops[1], params{strong: kind.strong, noTTL: true})
}

// write sends an operation for each task and records its result.
func (w *Writer) write(kind bucketKind, tasks []*task, ops []client.Op, p params) error {
	if w.opt.DryRun != nil {
		for i, t := range tasks {
			t.stored(ops[i], client.Result{})
		}
		return nil
	}
	results, err := w.sendWrites(kind, tasks, ops, p)
	for i, r := range results {
		t := tasks[i]
		switch {
		case t.Once && keyReused(r): // the earlier run's write had another context
			t.result.Outcome = max(t.result.Outcome, Unchanged)
		case t.mustStartOver(ops[i], r):
			t.named, t.Resent, t.step, t.result = false, false, 0, Result{}
			if r.Repeated {
				t.repeated = &r
			}
		case r.Problem == nil:
			t.stored(ops[i], r)
			if r.SiblingCount > 1 && !t.read {
				w.mustRead.Store(true)
			}
			if r.Degraded || t.unread {
				w.note(degradedWrites(t.Bucket))
			}
		case replicaAway(r.Problem):
			t.step, t.waits = t.step-1, true
			if w.opt.OnRetry != nil {
				w.opt.OnRetry(r.Problem)
			}
		case r.Status == http.StatusPreconditionFailed && t.conflicts:
			t.result.Outcome, t.result.Err = Refused, ErrOtherValue
		case r.Status == http.StatusPreconditionFailed: // somebody else wrote the value
			if t.result.Outcome = max(t.result.Outcome, Unchanged); len(t.held) == 0 {
				t.step, t.result.Others = len(t.Values), true
			}
		case !expired(ops[i].Expires): // a node refuses a value that expired on the way
			t.result.Outcome, t.result.Err = Refused, r.Problem
		}
	}
	return err
}

// stored records an acknowledged write.
func (t *task) stored(op client.Op, r client.Result) {
	t.result = Result{
		Outcome: Stored, Others: t.result.Others || r.SiblingCount > len(t.Values),
		Replaced: t.result.Replaced || t.existing == Replace && len(t.held) > 0,
		Bytes:    t.result.Bytes + int64(len(op.Value)), Node: r.Node, Acks: r.Acks,
	}
}

// mustStartOver reports whether a node took op for a write of an earlier run, whose value the key may have lost since.
func (t *task) mustStartOver(op client.Op, r client.Result) bool {
	if !t.named || t.Once || t.existing == Add {
		return false
	}
	confirms := op.IfNoneMatch != "" && len(t.held) > 0 // the read has found the value
	return r.Repeated && !confirms || keyReused(r)
}

func keyReused(r client.Result) bool {
	return r.Problem != nil && r.Problem.Type == "urn:dunlin:problem:idempotency-key-reused"
}

// nextWrite returns the write of the present step, if one is needed.
func (t *task) nextWrite(kind bucketKind) (op client.Op, needed bool) {
	v := t.Values[t.step]
	if t.result.Outcome == Refused || expired(v.Expires) {
		return op, false
	}
	op = client.Op{
		Op: "put", Bucket: t.Bucket, Key: t.Key, IdempotencyKey: t.idempotencyKey(),
		Value: v.Bytes, ContentType: v.ContentType, ContentEncoding: v.ContentEncoding, Expires: v.Expires,
	}
	if t.existing == Replace {
		op.Context = t.context
		return op, true
	}
	t.result.Others = t.holdsOther()
	switch kept := t.existing == Keep && t.result.Others; {
	case kept || t.holdsNext():
		// A node acknowledges this write only if the value was written under the same Idempotency-Key.
		op.IfNoneMatch, t.result.Outcome = "*", max(t.result.Outcome, Unchanged)
		return op, t.Resent && !kept
	case t.existing == NoSiblings && t.result.Others && t.Once: // the other value may have replaced this record's
		op.IfNoneMatch, t.conflicts, t.result.Others = "*", true, false
	case t.existing == NoSiblings && t.result.Others:
		t.result.Outcome, t.result.Err = Refused, ErrOtherValue
		return op, false
	case t.existing == Keep && !kind.siblings && len(t.held) == 0 && t.result.Outcome != Stored:
		op.IfNoneMatch = "*" // a client may have written since the read
	}
	return op, true
}

func (t *task) idempotencyKey() string {
	if !t.named {
		return client.NewIdempotencyKey()
	}
	if t.step == 0 {
		return digest([]byte(t.ID))
	}
	return digest([]byte(t.ID + "\x00" + strconv.Itoa(t.step)))
}

// holdsNext reports whether the key holds the next value. Equal values of one record count separately.
func (t *task) holdsNext() bool {
	v, copies := t.Values[t.step], 0
	for _, s := range t.held {
		if v.Equals(s) {
			copies++
		}
	}
	for _, earlier := range t.Values[:t.step] {
		if v.Equals(client.Sibling{Value: earlier.Bytes, ContentType: earlier.ContentType, ContentEncoding: earlier.ContentEncoding}) {
			copies--
		}
	}
	return copies > 0
}

// holdsOther reports whether the key holds a value that the record lacks.
func (t *task) holdsOther() bool {
	return slices.ContainsFunc(t.held, func(s client.Sibling) bool {
		return !slices.ContainsFunc(t.Values, func(v Value) bool { return v.Equals(s) })
	})
}

// holdsOtherExpiry reports whether the key holds a value of the record that expires at another time than the record says.
// noTTL says that values without Expires last for ever.
func (t *task) holdsOtherExpiry(noTTL bool) bool {
	return slices.ContainsFunc(t.held, func(s client.Sibling) bool {
		return !slices.ContainsFunc(t.Values, func(v Value) bool {
			byBucket := v.Expires.IsZero() && !v.NoTTL && !noTTL
			return v.Equals(s) && (byBucket || v.Expires.Sub(s.Expires).Abs() < time.Second)
		})
	})
}

// Equals reports whether s is this value, whatever its expiry.
func (v Value) Equals(s client.Sibling) bool {
	return !s.Deleted && v.ContentType == s.ContentType && v.ContentEncoding == s.ContentEncoding && bytes.Equal(v.Bytes, s.Value)
}

// expired reports whether an expiry has come. A node takes none that is less than a millisecond away.
func expired(at time.Time) bool { return !at.IsZero() && time.Until(at) < time.Millisecond }

// digest is a short name for a text.
func digest(text []byte) string {
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:16])
}

// ValueBytes returns the size of the values.
func ValueBytes(values []Value) (n int64) {
	for _, v := range values {
		n += int64(len(v.Bytes))
	}
	return n
}
