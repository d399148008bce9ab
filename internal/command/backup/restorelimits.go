package backup

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/command/bulk"
	"github.com/dunlindb/dunlin/internal/model/crdt"
	"github.com/dunlindb/dunlin/vclock"
)

// summary is what the first reading of a backup has found among the chosen records.
type summary struct {
	keys        int64
	soonest     time.Time // of the expiries; zero: no value has one
	largest     int       // bytes of the largest value that has not expired
	bucket, key string    // of that value
}

func (c *summary) add(record bulk.Record) error {
	c.keys++
	for _, v := range record.Values {
		if !v.Expires.IsZero() && (c.soonest.IsZero() || v.Expires.Before(c.soonest)) {
			c.soonest = v.Expires
		}
	}
	for _, v := range live(record.Values, 0) {
		if len(v.Bytes) > c.largest {
			c.largest, c.bucket, c.key = len(v.Bytes), record.Bucket, record.Key
		}
	}
	return nil
}

// live returns the values that last longer than margin.
func live(values []bulk.Value, margin time.Duration) []bulk.Value {
	return slices.DeleteFunc(slices.Clone(values), func(v bulk.Value) bool { return !v.Expires.IsZero() && time.Until(v.Expires) <= margin })
}

// checkSize refuses the restore if the largest value would not pass a proxy, or the --max-value of a node. Nothing publishes
// these limits, so it sends as many bytes in a PUT that a node must refuse: its content type is reserved, and its condition false.
func (r *restorer) checkSize(ctx context.Context, held summary) error {
	t := r.targets[held.bucket]
	if t == nil {
		return nil
	}
	opt := client.Write{ContentType: crdt.Counter.ContentType(), IfMatch: `"none"`}
	_, err := r.client.Bucket(t.Name).Put(ctx, held.key, make([]byte, held.largest), opt)
	if status(err) != http.StatusRequestEntityTooLarge {
		return ctx.Err()
	}
	return fmt.Errorf("key %q of bucket %s has a value of %d bytes, which the cluster refuses (%w); nothing was written; "+
		"start the nodes with --max-value %dMiB, raise the limit of a proxy before them, or choose other keys with --bucket or --prefix",
		held.key, held.bucket, held.largest, err, (held.largest+1<<20-1)>>20)
}

// form says which parameters the writes of a record need. Few records need any, so nodes of older releases take the others.
type form struct {
	untyped  bool // the values go past the bucket's type
	oversize bool // concurrent writes have taken the key past a limit
	unheard  bool // the write does not wait for every replica to show that the key is absent
}

// shaped is a record as the bucket in the cluster is to show it.
type shaped struct {
	bulk.Record
	form
	dropped int // siblings that the bucket cannot hold
}

// shape fits a record to its bucket. A backup holds what reads showed, and does not say which values had the bucket's type. Those that
// a key of the type would show byte for byte get it again. The others are older than the type, and stay as they are.
// Only a bucket with another type than the backup's converts each value that it can.
func (t *target) shape(record bulk.Record) shaped {
	s := shaped{Record: record}
	s.Bucket, s.Values = t.Name, live(record.Values, 0)
	if n := len(s.Values); n > 1 && (t.strong() || t.have["conflict"] == "lww") {
		s.Values, s.dropped = s.Values[n-1:], n-1
	}
	if name, typed := t.have["type"].(string); typed && len(s.Values) > 0 {
		v := &s.Values[0]
		shown, size, err := crdt.Canonical(crdt.Type(name), v.Bytes)
		asShown := bytes.Equal(shown, v.Bytes) && v.ContentType == "application/json"
		if err == nil && len(s.Values) == 1 && v.ContentEncoding == "" && (asShown || t.want["type"] != name) {
			v.Bytes, v.ContentType, s.oversize = shown, "application/json", size > crdt.MaxBytes
			return s
		}
		s.untyped = true
	}
	largest := 0
	for _, v := range s.Values {
		largest = max(largest, len(v.Bytes))
	}
	limits := vclock.DefaultLimits(largest)
	s.oversize = len(s.Values) > limits.Siblings || bulk.ValueBytes(s.Values) > int64(limits.Bytes)
	return s
}
