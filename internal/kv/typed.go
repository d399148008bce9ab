package kv

import (
	"context"

	"github.com/dunlindb/dunlin/coordinator"
	"github.com/dunlindb/dunlin/internal/model/crdt"
	"github.com/dunlindb/dunlin/vclock"
)

// typed is the kind of bucket that holds counters, sets or documents. Every write is a crdt.Change, which the coordinator applies to
// what R replicas hold. So clients need no contexts, and get none.
type typed struct{ plain }

func (t *typed) read(ctx context.Context, r Read) (Result, error) {
	res, _, err := t.get(ctx, r)
	return res, err
}

func (t *typed) write(ctx context.Context, w Write) (Result, error) {
	change, err := w.parseChange()
	if err != nil {
		return Result{}, err
	}
	if w.IdempotencyKey != "" {
		w.id = w.changeID(change)
	}
	if w.Conditions.Given() {
		if err := t.checkConditions(ctx, &w); err != nil {
			return Result{}, err
		}
	}
	req := coordinator.ChangeRequest{
		Bucket: w.Bucket, Key: w.Key,
		Write: crdt.Write{Change: change, Expiry: w.expiry(t.now), KeepExpiry: w.KeepTTL, ID: w.id, Oversize: w.Oversize},
		W:     w.W.Level, DW: w.DW, PW: w.PW, R: w.R.Level, Sloppy: w.Sloppy, ReturnBody: w.ReturnBody,
		InSession: w.Session != nil, Trace: w.Trace,
	}
	req.Seen, req.Hears = seenOf(w.Session, w.Target)
	at := t.now().UnixMilli()
	put, err := t.coordinator.Change(ctx, req)
	if err != nil {
		return Result{}, err
	}
	if len(put.Object.Siblings) == 1 {
		at = 0 // the sibling is the change's result, which shows even if it has expired since
	}
	res := t.written(&w, put, at) // the stored sibling has a random id, so a session learns the whole key
	switch {
	case !w.ReturnBody:
		res.Live = res.Live[:min(len(res.Live), 1)] // siblings without values cannot be joined
		if w.Change != "" || res.Repeated {
			res.Version = "" // it would name changes that the client has not seen
		}
	case w.Change == crdt.Counter && !res.Found(): // a retry, after a delete
		res.Live, res.Version = []vclock.Sibling{{Value: []byte("0"), ContentType: "application/json", Stamp: res.LastModified()}}, ""
	}
	return res, nil
}

// changeID names a change that has an Idempotency-Key.
func (w *Write) changeID(change crdt.Change) vclock.WriteID {
	return clientID(w.IdempotencyKey, []byte("change"), []byte(w.Bucket), []byte(w.Key), change.Encode())
}

// parseChange returns what the write asks of a key of the bucket's type.
func (w *Write) parseChange() (crdt.Change, error) {
	switch t := w.Props.Type; {
	case w.HasContext:
		return crdt.Change{}, ErrContext
	case w.Delete:
		return crdt.Delete(t), nil
	case w.Change == "":
		return crdt.ParseValue(t, w.Value)
	case w.Change != t:
		return crdt.Change{}, &TypeError{Bucket: t, Change: w.Change}
	case t == crdt.Counter:
		return crdt.ParseAdd(string(w.Value))
	case t == crdt.Set:
		return crdt.ParseSetChange(w.Value)
	}
	return crdt.ParsePatch(w.Value)
}

// checkConditions reads the key and checks the write's conditions. It does not look for an earlier attempt, so a retry may fail here.
func (t *typed) checkConditions(ctx context.Context, w *Write) error {
	got, err := t.coordinator.Get(ctx, t.readRequest(w))
	switch {
	case err != nil:
		return &ReadError{err}
	case w.Session != nil && got.Degraded:
		return ErrSessionUnsure
	}
	return w.Conditions.check(t.view(got.Object), got)
}
