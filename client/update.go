package client

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"
)

const (
	updateRounds = 10 // after which siblings are left to the next Update
	updatePause  = 5 * time.Millisecond
)

// Update reads key, has merge make one value of all that it holds, and writes
// that value in their place. merge gets no value when the key is absent.
//
// In a strong bucket, Update is a compare-and-set: merge gets at most one value,
// and its result is stored only if the key is unchanged. Otherwise Update begins
// again, until ctx ends. So merge may run several times, and exactly one result
// takes effect. Set opt.Strong to be sure of this.
//
// In other buckets, where the answer shows that other clients wrote meanwhile,
// Update merges again. merge then meets its own earlier result among the values,
// and must not add twice what is there already: let it add to a set, not to a
// count. Values that show only later are merged by the next Update.
//
// The value keeps its content type unless opt has one. A Written beside an error
// says that a value of merge is stored, but not alone.
func (b *Bucket) Update(ctx context.Context, key string, merge func([]Sibling) ([]byte, error), opt Write) (*Written, error) {
	if opt.Context != "" || opt.IdempotencyKey != "" || opt.Replace {
		return nil, errors.New("client: Update replaces what it has read; it takes no Context, IdempotencyKey or Replace")
	}
	var last *Written
	for round := 0; ; round++ {
		o, err := b.readForUpdate(ctx, key, opt)
		if err != nil {
			return last, err
		}
		if o.Strong {
			return b.compareAndSet(ctx, key, o, merge, opt)
		}
		value, write, err := merged(o, merge, opt)
		if err != nil {
			return last, err
		}
		w, err := b.Put(ctx, key, value, write)
		if err != nil {
			return last, err
		}
		if last = w; w.Siblings < 2 || round == updateRounds {
			return last, nil
		}
		// Clients that met here do not meet again.
		if err := sleep(ctx, rand.N(updatePause<<round)); err != nil {
			return last, err
		}
	}
}

// readForUpdate reads a key. An absent key is no error.
func (b *Bucket) readForUpdate(ctx context.Context, key string, opt Write) (*Object, error) {
	o, err := b.Get(ctx, key, Read{Strict: opt.Strict, Sloppy: opt.Sloppy, Strong: opt.Strong, Timeout: opt.Timeout})
	if err != nil && !errors.Is(err, ErrNotFound) {
		return nil, err
	}
	return o, nil
}

// merged returns the value that replaces o, and the options of its write.
func merged(o *Object, merge func([]Sibling) ([]byte, error), opt Write) ([]byte, Write, error) {
	values := slices.DeleteFunc(o.Siblings, func(s Sibling) bool { return s.Deleted })
	if len(values) > 0 && opt.ContentType == "" {
		opt.ContentType = values[0].ContentType
	}
	opt.Context = o.Context
	value, err := merge(values)
	return value, opt, err
}
