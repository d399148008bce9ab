package backup

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/command/bulk"
)

const readsAtOnce = 16

// restorePart writes the records of a part, and reads a sample of them back.
func (r *restorer) restorePart(ctx context.Context, p part) error {
	var records []bulk.Record
	if err := r.records(p, func(record bulk.Record) error {
		records = append(records, record)
		return nil
	}); err != nil || len(records) == 0 {
		return err
	}
	t := r.targets[p.Bucket]
	if t == nil {
		return fmt.Errorf("part %d has keys of bucket %q, which the backup does not list", p.Part, p.Bucket)
	}
	var err error
	keys := r.done.Keys + int64(len(records))
	if t.Unfinished == nil {
		if err = r.writeRecords(ctx, t, records); err == nil {
			err = inParallel(ctx, r.sample, func(ctx context.Context, s shaped) error { return r.readBack(ctx, t, s) })
		}
	}
	if err != nil {
		r.closeWriters() // an error stops a writer for good
		err = r.abandon(ctx, t, err)
	}
	r.sample, r.unheard, r.done.Keys = nil, nil, keys
	r.Progress(r.done)
	return err
}

func inParallel[T any](ctx context.Context, items []T, do func(context.Context, T) error) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(readsAtOnce)
	for _, item := range items {
		group.Go(func() error { return do(ctx, item) })
	}
	return group.Wait()
}

// writeRecords returns when each record has its result.
func (r *restorer) writeRecords(ctx context.Context, t *target, records []bulk.Record) error {
	for _, record := range records {
		s := t.shape(record)
		if err := r.queue(ctx, t, s); err != nil {
			return err
		}
		r.done.Keys++
		r.done.Bytes += bulk.ValueBytes(s.Values)
		r.Progress(r.done)
		if err := r.pace.wait(ctx, r.done.Bytes); err != nil {
			return err
		}
	}
	if err := r.flush(); err != nil {
		return err
	}
	for _, s := range r.unheard {
		s.unheard = true
		if err := r.queue(ctx, t, s); err != nil {
			return err
		}
	}
	return r.flush()
}

// queue passes a record to its writer.
// The record gets no fixed ID: a node would take a second restore of a key for a repetition of the first, and ignore it.
func (r *restorer) queue(ctx context.Context, t *target, s shaped) error {
	queued := s.Record
	queued.Done = func(res bulk.Result) error {
		r.count(t, s, res)
		return nil
	}
	return r.writer(ctx, s.form).Write(ctx, queued)
}

func (r *restorer) flush() error {
	for _, w := range r.writers {
		if err := w.Flush(); err != nil {
			return err
		}
	}
	return nil
}

// writer returns the writer for records of a form.
func (r *restorer) writer(ctx context.Context, f form) *bulk.Writer {
	if r.writers[f] == nil {
		opt := bulk.WriterOptions{
			Existing: bulk.Keep, Empty: r.Existing == Refuse, NoTTL: true, W: r.majority, NoType: f.untyped, Oversize: f.oversize,
			SkipUnreadable: len(r.down()) > 0,
			Note: func(text string) {
				r.mu.Lock()
				defer r.mu.Unlock()
				r.Note(text)
			},
		}
		if r.Existing == Replace {
			opt.Existing = bulk.Replace
		}
		if f.unheard {
			opt.Existing, opt.Empty = bulk.AddMissing, false
		}
		if r.DryRun {
			opt.DryRun = r.propertiesOf
		}
		r.writers[f] = bulk.NewWriter(ctx, r.client, opt)
	}
	return r.writers[f]
}

// propertiesOf returns the properties of a bucket in the cluster, with those that the restore sets.
func (r *restorer) propertiesOf(bucket string) client.Properties {
	for _, t := range r.targets {
		if t.Name == bucket {
			return t.have
		}
	}
	return nil
}

func (r *restorer) closeWriters() {
	for _, w := range r.writers {
		_ = w.Close() // writeRecords has returned the error of a writer, or one that came before it
	}
	clear(r.writers)
}

func (r *restorer) count(t *target, s shaped, res bulk.Result) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch res.Outcome {
	case bulk.Stored:
		t.Keys++
		t.Bytes += res.Bytes
		t.unheard = t.unheard || s.unheard
		if res.Replaced {
			t.Replaced++
		}
		if s.untyped {
			t.untyped++
		}
		if s.dropped > 0 {
			r.fail(t, s.Key, fmt.Errorf(
				"the bucket keeps one value for each key, so %d older siblings are left out; restore it with --into", s.dropped))
		} else if !r.DryRun && (r.VerifyAll || len(s.Values) > 1 || len(r.sample) == 0 || rand.N(100) == 0) {
			r.sample = append(r.sample, s)
		}
	case bulk.Unchanged:
		t.Kept++
	case bulk.Expired:
		t.Expired++
	case bulk.Refused:
		if r.Existing == Refuse && !s.unheard && errors.Is(res.Err, bulk.ErrReplicaAway) { // the listing has shown no such key
			r.unheard = append(r.unheard, s)
			return
		}
		if p, ok := errors.AsType[*client.Problem](res.Err); ok && (p.Parameter == "type" || p.Parameter == "oversize") {
			res.Err = fmt.Errorf("the value needs the parameter %s, which nodes of release 0.3 lack; upgrade them", p.Parameter)
			if p.Status == http.StatusForbidden {
				res.Err = fmt.Errorf("the value is older than the bucket's type, or has merged past a limit; "+
					"use a token with the right admin to bucket %s", t.Name)
			}
		}
		r.fail(t, s.Key, res.Err)
	}
}

// fail reports a key. The caller holds mu.
func (r *restorer) fail(t *target, key string, err error) {
	t.Failed++
	r.Failed(t.Name, key, err)
}

// read returns the live values of a key.
func (r *restorer) read(ctx context.Context, t *target, key string) ([]client.Sibling, error) {
	opt := client.Read{R: r.majority}
	if t.strong() { // nodes of release 0.3 take no r there
		opt.R = ""
	}
	o, err := r.client.Bucket(t.Name).Get(ctx, key, opt)
	if errors.Is(err, client.ErrNotFound) {
		return nil, nil
	} else if err != nil {
		return nil, fmt.Errorf("reading key %q: %w", key, err)
	}
	return slices.DeleteFunc(o.Siblings, func(s client.Sibling) bool { return s.Deleted }), nil
}

// holdsAll reports whether each of the values matches a sibling of its own.
func holdsAll(held []client.Sibling, values []bulk.Value, matches func(bulk.Value, client.Sibling) bool) bool {
	rest := slices.Clone(held)
	for _, v := range values {
		i := slices.IndexFunc(rest, func(s client.Sibling) bool { return matches(v, s) })
		if i < 0 {
			return false
		}
		rest = slices.Delete(rest, i, i+1)
	}
	return true
}

// readBack checks that a key holds each value of the record, with its expiry. A sibling that was kept has its own expiry.
func (r *restorer) readBack(ctx context.Context, t *target, s shaped) error {
	held, err := r.read(ctx, t, s.Key)
	if err != nil {
		return err
	}
	mayBeKept := r.Existing == Keep && len(s.Values) > 1
	all := holdsAll(held, live(s.Values, bulk.ClockMargin), func(v bulk.Value, h client.Sibling) bool {
		return v.Equals(h) && (mayBeKept || v.Expires.Sub(h.Expires).Abs() <= bulk.ClockMargin)
	})
	r.mu.Lock()
	defer r.mu.Unlock()
	if t.Checked++; !all {
		r.fail(t, s.Key, errors.New("it reads back with another value or expiry; stop the clients that write it, and give --existing replace"))
	}
	return nil
}
