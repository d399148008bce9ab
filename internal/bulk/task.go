package bulk

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/dunlindb/dunlin/client"
)

// task is a record on its way through a Writer. Each of its values takes one step: a read, if needed, and a write.
type task struct {
	Record
	hash   uint64 // of the key
	weight int64  // its share of heldBytes
	step   int    // index of the value that is next
	result Result

	read    bool             // the key was read in this step
	held    []client.Sibling // live values that the read found
	context string           // of the read
}

func newTask(r Record, hash uint64) *task {
	size := 0
	for _, v := range r.Values {
		size += lineBytes(client.Op{Bucket: r.Bucket, Key: r.Key, Value: v.Bytes, ContentType: v.ContentType})
	}
	if r.ID == "" {
		r.ID = client.NewIdempotencyKey()
	}
	size = max(size, lineBytes(client.Op{Bucket: r.Bucket, Key: r.Key}))
	return &task{Record: r, hash: hash, weight: int64(min(size, heldBytes))}
}

func (t *task) finished() bool {
	return t.step >= len(t.Values) || t.result.Outcome == Refused
}

// writeBatch takes the records through their steps and reports their results.
func (w *Writer) writeBatch(batch []*task) error {
	for {
		var open []*task
		for _, t := range batch {
			if !t.finished() {
				open = append(open, t)
			} else if t.Done != nil {
				if err := t.Done(t.result); err != nil {
					return err
				}
			}
		}
		if batch = open; len(batch) == 0 {
			return nil
		}
		if err := w.readStep(batch); err != nil {
			return err
		}
		if err := w.writeStep(batch); err != nil {
			return err
		}
	}
}

// readStep reads the keys whose next write depends on what they hold.
func (w *Writer) readStep(batch []*task) error {
	var tasks []*task
	var ops []client.Op
	for _, t := range batch {
		t.held, t.context = nil, ""
		if t.read = w.needsRead(t); t.read {
			tasks, ops = append(tasks, t), append(ops, client.Op{Op: "get", Bucket: t.Bucket, Key: t.Key})
		}
	}
	results, err := w.send(ops)
	for i, r := range results {
		t := tasks[i]
		t.context = r.Context
		switch {
		case r.Status == http.StatusOK:
			t.held = []client.Sibling{{Value: r.Value, ContentType: r.ContentType, ContentEncoding: r.ContentEncoding}}
		case r.Status == http.StatusMultipleChoices:
			t.held = slices.DeleteFunc(r.Siblings, func(s client.Sibling) bool { return s.Deleted })
		case r.Status != http.StatusNotFound:
			t.result.Outcome, t.result.Err = Refused, r.Problem
		}
	}
	return err
}

func (w *Writer) needsRead(t *task) bool {
	if w.opt.Existing == Add || w.opt.Existing == Replace && t.result.Outcome == Stored {
		return false
	}
	return w.mustRead.Load() || w.written.add(t.hash)
}

// writeStep writes the next value of each record, or passes over it.
func (w *Writer) writeStep(batch []*task) error {
	var tasks, confirming []*task
	var ops, confirms []client.Op
	for _, t := range batch {
		if op, needed := t.nextWrite(w.opt.Existing); needed && op.Op == confirm {
			confirming, confirms = append(confirming, t), append(confirms, op)
		} else if needed {
			tasks, ops = append(tasks, t), append(ops, op)
		}
		t.step++
	}
	if err := w.write(tasks, ops); err != nil {
		return err
	}
	return w.write(confirming, confirms)
}

// write sends an operation for each task and records its result.
func (w *Writer) write(tasks []*task, ops []client.Op) error {
	results, err := w.send(ops)
	for i, r := range results {
		t := tasks[i]
		switch {
		case r.Problem == nil:
			t.result = Result{Outcome: Stored, Bytes: t.result.Bytes + int64(len(ops[i].Value)), Node: r.Node, Acks: r.Acks}
			if r.SiblingCount > 1 && !t.read {
				w.mustRead.Store(true)
			}
		case r.Status == http.StatusPreconditionFailed: // somebody else wrote the value
		case !expired(ops[i].Expires): // a node refuses a value that expired on the way
			t.result.Outcome, t.result.Err = Refused, r.Problem
		}
	}
	return err
}

// nextWrite returns the write of the present step, if one is needed.
func (t *task) nextWrite(existing Existing) (op client.Op, needed bool) {
	v := t.Values[t.step]
	if t.result.Outcome == Refused || expired(v.Expires) {
		return op, false
	}
	op = client.Op{
		Op: "put", Bucket: t.Bucket, Key: t.Key, IdempotencyKey: t.idempotencyKey(),
		Value: v.Bytes, ContentType: v.ContentType, ContentEncoding: v.ContentEncoding, Expires: v.Expires,
	}
	if existing == Replace {
		op.Context = t.context
	} else if kept := existing == Keep && t.holdsOther(); kept || t.holdsNext() {
		op.Op, t.result.Outcome = confirm, max(t.result.Outcome, Unchanged)
		return op, t.Resent && !kept
	}
	return op, true
}

func (t *task) idempotencyKey() string {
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
