package client

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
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
// The value keeps its content type unless opt has one. Update never stores broken
// JSON: such a result loses an inherited JSON type, and is refused if opt names one.
// JSON lines count as JSON. So does an empty result, if opt names the type.
// The expiry stays only with opt.KeepTTL, which works in every kind of bucket. Of
// several values, the latest expiry stays. The encoding stays only with opt.KeepEncoding.
//
// A Written beside an error says that a value of merge is stored, but not alone.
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
		expires := latestExpiry(o.Siblings)
		value, write, err := merged(o, merge, opt)
		if err != nil {
			return last, err
		}
		switch w, err := b.putMerged(ctx, key, value, expires, write); {
		case crowded(err) && round < updateRounds:
		case err != nil:
			return last, err
		case w.Siblings < 2 || round == updateRounds:
			return w, nil
		default:
			last = w
		}
		// Clients that met here do not meet again.
		if err := sleep(ctx, rand.N(updatePause<<round)); err != nil {
			return last, err
		}
	}
}

// crowded reports whether other writers have filled the key with siblings since the read, so that the write has stored nothing.
func crowded(err error) bool {
	p, ok := errors.AsType[*Problem](err)
	return ok && !errors.Is(err, ErrOutcomeUnknown) &&
		(p.Type == "urn:dunlin:problem:too-many-siblings" || p.Type == "urn:dunlin:problem:siblings-too-large")
}

// readForUpdate reads the values of a key, without deletions. An absent key is no error.
func (b *Bucket) readForUpdate(ctx context.Context, key string, opt Write) (*Object, error) {
	o, err := b.Get(ctx, key, opt.read())
	if err != nil && !errors.Is(err, ErrNotFound) {
		return nil, err
	}
	o.Siblings = slices.DeleteFunc(o.Siblings, func(s Sibling) bool { return s.Deleted })
	return o, nil
}

// merged returns the value that replaces o, and the options of its write.
func merged(o *Object, merge func([]Sibling) ([]byte, error), opt Write) ([]byte, Write, error) {
	write := opt
	write.Context, write.KeepEncoding = o.Context, false
	if len(o.Siblings) > 0 {
		write.ContentType = cmp.Or(opt.ContentType, o.Siblings[0].ContentType)
		if opt.KeepEncoding {
			write.ContentEncoding = cmp.Or(opt.ContentEncoding, o.Siblings[0].ContentEncoding)
		}
	}
	value, err := merge(o.Siblings)
	noLines := opt.ContentType != "" && len(value) == 0 // the caller has removed the last of its JSON lines
	if err == nil && write.ContentEncoding == "" && isJSONType(write.ContentType) && !noLines && !isJSON(value) {
		if opt.ContentType != "" {
			return nil, write, badParameter("Content-Type", "the result of merge is no JSON, but its Content-Type is "+opt.ContentType)
		}
		write.ContentType = "application/octet-stream"
	}
	return value, write, err
}

// isJSON reports whether text is one JSON value, or has one on each line that is not blank.
func isJSON(text []byte) bool {
	if json.Valid(text) {
		return true
	}
	for line := range bytes.Lines(text) {
		if len(bytes.Trim(line, " \t\r\n")) > 0 && !json.Valid(line) {
			return false
		}
	}
	return len(bytes.TrimSpace(text)) > 0
}

func isJSONType(contentType string) bool {
	media, _, _ := strings.Cut(strings.ToLower(contentType), ";")
	media = strings.TrimSpace(media)
	return media == "application/json" || strings.HasSuffix(media, "+json")
}
