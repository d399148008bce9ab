package bulk

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/dunlindb/dunlin/client"
)

// This file decides whether a run repeats an earlier one, so that it leaves the finished records alone.

// beginAnew forgets the finished records. If cause is not empty, the user gets a note.
func (im *Import) beginAnew(cause string) {
	if cause != "" && im.state.Finished.some() {
		im.opt.Note(cause + " since the last import, so all records are imported again")
	}
	im.state.Finished, im.state.Reused, im.idle = finished{Fields: im.opt.describeFields()}, im.resumed, false
}

// beginOtherInput is beginAnew for an input that may be a mistake, such as the empty output of a failed download.
// The state file keeps the finished records until this input has something to write.
func (im *Import) beginOtherInput(cause string) {
	if im.state.Finished.some() {
		im.superseded = new(im.state.Finished)
	}
	im.beginAnew(cause)
}

// checkInput begins anew unless the input starts with the records that earlier runs have read. It returns the whole input.
func (im *Import) checkInput() (io.Reader, error) {
	in, earlier := im.opt.Input, im.state.Finished
	existing := im.opt.Writer.Existing
	continues := im.resumed && im.state.Existing == existing
	switch im.state.Existing = existing; {
	case existing != NoSiblings && !continues:
		im.beginAnew("")
		return in, nil
	case im.state.unidentified:
		im.opt.Note("release 0.4 has not recorded which records it imported, so this run imports all of them again")
		im.beginAnew("")
		return in, nil
	case earlier.Fields != im.opt.describeFields():
		im.beginOtherInput("the fields or encodings have changed")
		return in, nil
	case earlier.Records == 0:
		return in, nil
	}
	if file, ok := in.(io.Seeker); ok {
		if start, err := file.Seek(0, io.SeekCurrent); err == nil {
			if err := im.compareInput(in); err != nil {
				return nil, err
			}
			_, err = file.Seek(start, io.SeekStart)
			return in, err
		}
	}
	im.spool.dir = filepath.Dir(im.opt.State)
	if err := im.compareInput(io.TeeReader(in, &im.spool)); err != nil {
		return nil, err
	}
	again, err := im.spool.reader()
	if err != nil {
		return nil, fmt.Errorf("keeping a copy of the pipe beside --state, to compare it with the last import: %w; import a file", err)
	}
	return io.MultiReader(again, in), nil
}

// compareInput reads as many records as earlier runs did, and begins anew if a finished one differs.
// The user may have corrected the others.
func (im *Import) compareInput(in io.Reader) error {
	reader, err := (&source{Source: im.opt.Source}).open(in)
	if err != nil {
		return err
	}
	f := &im.state.Finished
	then, now, open := "", "", map[int64]string{} // the chains with the old and the new text of the open records
	for number := int64(1); number <= f.Records; number++ {
		text, _, err := reader.next()
		if _, unreadable := errors.AsType[*os.PathError](err); unreadable {
			return err
		}
		if err != nil && !isBadRecord(err) {
			break
		}
		sum := digest(text)
		if f.Open[number] != "" {
			open[number] = sum
		}
		then, now = chain(then, cmp.Or(f.Open[number], sum)), chain(now, sum)
	}
	if then != f.Chain {
		im.beginOtherInput("the file has changed")
		return nil
	}
	if f.Chain, f.Open = now, open; len(open) == 0 && !im.resumed {
		_, _, err := reader.next()
		im.idle = errors.Is(err, io.EOF)
	}
	return nil
}

// checkBucket begins anew if the bucket is no longer the one that earlier runs wrote to.
func (im *Import) checkBucket(w *Writer) (err error) {
	if im.kind, err = w.kindOf(im.opt.Bucket); err != nil || im.opt.State == "" {
		return err
	}
	b := w.client.Bucket(im.opt.Bucket)
	var dropped time.Time
	var known bool
	err = w.persist("bucket "+im.opt.Bucket, func(ctx context.Context) (err error) {
		if dropped, known, err = b.LastDrop(ctx); err != nil && mayPass(err) { // a proxy may show keys alone
			return err
		}
		return nil
	})
	if err != nil {
		return err
	}
	f := &im.state.Finished
	switch {
	case dropped.After(f.Dropped):
		im.beginAnew("the bucket was dropped")
	case f.Type != nil && *f.Type != im.kind.typeName:
		im.beginAnew("the bucket's type has changed")
	case w.opt.Empty || f.some() && lacksKeys(w.ctx, b, im.kind):
		im.beginAnew("the bucket has lost all its keys")
	}
	if !known && f.Records == 0 { // another node may show an earlier drop to the next run
		dropped = time.Now().Add(ClockMargin)
	}
	if f.Failed > 0 {
		im.opt.Note("the last import has not recorded which records it refused; --restart tries all records again")
	}
	if f.Type = &im.kind.typeName; dropped.After(f.Dropped) {
		f.Dropped = dropped
	}
	return im.save()
}

// lacksKeys reports whether a majority of the replicas shows no key. Unlike isEmpty, it walks past any number of deleted keys.
func lacksKeys(ctx context.Context, b *client.Bucket, kind bucketKind) bool {
	var list client.List
	if kind.readsFew {
		list.R = kind.majority
	}
	for range b.All(ctx, list) { // a key, or an error
		return false
	}
	return true
}
