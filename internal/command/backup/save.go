package backup

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/sync/errgroup"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/command/bulk"
)

// Target is a place to which a backup is written.
type Target interface {
	// Append adds the part with the given number.
	Append(ctx context.Context, number int, part []byte) error
}

// Store is a Target that can be read again, so that a backup in it is resumed and verified.
type Store interface {
	Target
	Source // of the unfinished backup
	// Truncate keeps the first parts, which have size bytes in all.
	Truncate(ctx context.Context, parts int, size int64) error
	// Commit marks the backup as finished.
	Commit(ctx context.Context, info Info) error
}

// Observer receives the progress of a backup or restore. Its functions are called from one goroutine at a time.
type Observer struct {
	Begin    func(total int64) // the number of keys is known
	Progress func(done Totals)
	Note     func(text string)
}

// SaveOptions describe a backup.
type SaveOptions struct {
	Cluster string   // identifies the cluster, so that no other one continues the backup
	Buckets []string // none: all, and the users
	Prefix  string
	R       string // replicas to hear for each key; "": a majority in the region of the nodes that are asked
	Rate    int64  // bytes of values a second; 0: no limit
	Restart bool   // discard an unfinished backup
	Partial bool   // do not warn if the token may not read all buckets and the users
	Force   bool   // accept a backup without keys, and replace a file whatever it holds
	NoCount bool   // do not count the keys, and do not call Begin
	// Patience is how long to wait for a member without which the list of buckets may be incomplete, such as one that restarts.
	Patience time.Duration
	Observer
	// Warn receives the notes that even a quiet job should show. nil: Note receives them.
	Warn func(text string)

	partBytes int // 0: the constant
}

// saver is one run of Save.
type saver struct {
	SaveOptions
	client   *client.Client
	target   Target
	region   string // as Catalogue.Region
	majority string // the cluster's default r and w
	packer   *zstd.Encoder
	now      Catalogue  // what a backup that begins now holds
	earlier  *head      // the backup that this one replaces or follows; nil: none
	replaces bool       // committing removes earlier
	guarded  bool       // earlier must not give way to a backup that saves less
	info     Info       // of the parts that are written
	sizes    *sizeCheck // nil for a Store, which is checked when it is read again

	waited atomic.Bool // the backup has waited for a member in vain, so it does not wait again at each bucket

	lines bytes.Buffer // of the next part
	next  trailer
}

// Save writes a backup of the cluster. If target is a Store, Save continues an unfinished backup in it, and reads all
// parts again before it commits them. c should repeat failed requests for as long as the caller wants to wait.
//
// Save refuses to replace the file of another cluster, and to replace that of a whole cluster by less.
// After an error that wraps ErrUnrestorable the backup is committed, unless it would have replaced a file.
// After one that wraps ErrIncomplete it is committed, under another name if the file holds more.
func Save(ctx context.Context, c *client.Client, target Target, opt SaveOptions) (Info, error) {
	s, err := newSaver(ctx, c, opt)
	if err != nil {
		return Info{}, err
	}
	if f, ok := target.(*File); ok {
		err = s.checkReplaced(ctx, f.name)
	} else if store, ok := target.(*S3); ok && store.finished {
		err = s.reopen(ctx, store)
	}
	if err != nil {
		return Info{}, err
	}
	return s.write(ctx, target)
}

// newSaver finds out what the backup will hold.
func newSaver(ctx context.Context, c *client.Client, opt SaveOptions) (s *saver, err error) {
	opt.partBytes = cmp.Or(opt.partBytes, partBytes)
	if opt.Warn == nil {
		opt.Warn = opt.Note
	}
	s = &saver{SaveOptions: opt, client: c}
	if s.packer, err = newPacker(); err != nil {
		return nil, err
	}
	if err := s.chooseR(ctx); err != nil {
		return nil, err
	}
	if s.now, err = s.catalogue(ctx); err != nil {
		return nil, err
	}
	s.warnOfRights()
	return s, nil
}

func (s *saver) write(ctx context.Context, target Target) (info Info, err error) {
	s.target = target
	store, isStore := target.(Store)
	if isStore {
		if err := s.resume(ctx, store); err != nil {
			return info, err
		}
	} else {
		s.sizes = newSizeCheck(s.now)
	}
	if s.next = s.info.last; s.next.Part == 0 {
		if err := s.writeCatalogue(ctx); err != nil {
			return info, err
		}
	}
	if !s.next.Last {
		if err := s.writeKeys(ctx); isStore && (errors.Is(err, errEmpty) || s.readNothing()) {
			return info, errors.Join(err, store.Truncate(ctx, 0, 0))
		} else if err != nil {
			return s.info, err
		}
	}
	if !isStore {
		return s.info, errors.Join(s.info.Shortfall.Err(), s.sizes.err())
	}
	info, err = Check(ctx, store)
	if err != nil && !errors.Is(err, ErrUnrestorable) {
		return s.info, fmt.Errorf("reading the backup again: %w", err)
	}
	if !info.Shortfall.IsZero() {
		return info, commitIncomplete(ctx, store, info)
	}
	if err != nil && s.replaces {
		err = fmt.Errorf("%w; %s is kept, unless you give --force", err, s.earlier.place)
		return Info{}, errors.Join(err, store.Truncate(ctx, 0, 0))
	}
	return info, cmp.Or(store.Commit(ctx, info), err)
}

// chooseR sets the default of R, and notes what a backup of one region may lack.
func (s *saver) chooseR(ctx context.Context) (err error) {
	if s.region, s.majority, err = majorityOf(ctx, s.client); err != nil {
		return err
	}
	if s.R = cmp.Or(s.R, s.majority); strings.EqualFold(s.R, "all") {
		s.region = ""
	}
	if s.region != "" {
		s.Note(fmt.Sprintf("reading region %s; writes of other regions may be missing if they are newer than its lag, which dunlin status shows there; "+
			"--r all hears every region", s.region))
	}
	return nil
}

// resume cuts the store after its last whole part without a Shortfall.
func (s *saver) resume(ctx context.Context, store Store) error {
	if s.Restart {
		return store.Truncate(ctx, 0, 0)
	}
	var kept trailer
	var discarded int64 // bytes
	info, err := scan(ctx, store, false, func(p part) error {
		if discarded == 0 && p.Shortfall.IsZero() {
			kept = p.trailer
		} else {
			discarded += p.size
		}
		return nil
	})
	if _, damaged := errors.AsType[*DamageError](err); err != nil && !damaged {
		return fmt.Errorf("reading the unfinished backup: %w; --restart discards it", err)
	}
	if info.last.Part > 0 {
		if info.Rights == allRights && info.Users == nil && s.now.Rights == anonymous { // release 0.3 did not record it
			info.Rights = anonymous
		}
		if info.scope() != s.now.scope() {
			if info.unchained() && s.sameCluster(info.head("")) && slices.Equal(info.Chosen, s.Buckets) && string(info.Prefix) == s.Prefix {
				s.Note("beginning anew, because the unfinished backup does not record its token's rights and its --r")
				return store.Truncate(ctx, 0, 0)
			}
			return errors.New("an unfinished backup of another cluster, token, --bucket, --prefix or --r is in the way; " +
				"finish it, or give --restart to discard it")
		}
		if info.Region != s.region {
			return errors.New("an unfinished backup that has read other regions is in the way; finish it with the same --url and --r, or give --restart to discard it")
		}
		if !info.Shortfall.IsZero() {
			if kept.Part == 0 {
				return store.Truncate(ctx, 0, 0)
			}
			info.Shortfall, info.Totals, info.Size, info.last = Shortfall{}, kept.Total, info.Size-discarded, kept
		}
		s.Note(fmt.Sprintf("continuing the backup of %s after %d keys; --restart begins a new one", info.Begun.Format(time.RFC3339), info.Keys))
		s.info = info
	}
	return store.Truncate(ctx, s.info.last.Part, s.info.Size)
}

func (s *saver) writeCatalogue(ctx context.Context) error {
	s.info.Catalogue = s.now
	if err := appendLine(&s.lines, s.info.Catalogue); err != nil {
		return err
	}
	s.next.Backup, s.next.Shortfall = rand.Text(), s.now.Shortfall
	return s.endPart(ctx)
}

func (s *saver) endPart(ctx context.Context) error {
	s.next.Part++
	part, err := s.info.packNext(s.packer, &s.lines, &s.next)
	if err == nil {
		err = s.target.Append(ctx, s.next.Part, part)
	}
	if err != nil {
		return err
	}
	s.lines.Reset()
	s.info.Shortfall = s.next.Shortfall
	s.info.Totals, s.info.Size, s.info.last = s.next.Total, s.info.Size+int64(len(part)), s.next
	return nil
}

// count passes the number of all keys to Begin. p is the page that was written last.
func (s *saver) count(ctx context.Context, p page) error {
	total := s.next.Total.Keys
	err := s.list(ctx, trailer{Bucket: p.bucket, After: []byte(p.next)}, false, func(p page) error {
		total += int64(len(p.entries))
		return nil
	})
	if err == nil {
		s.Begin(total)
	}
	return err
}

// writeKeys writes the remaining keys and the last part. It reads one page ahead.
// A listing costs each node a look at every partition, however small the bucket is. So the keys are counted only from the
// first bucket on that needs a second page.
func (s *saver) writeKeys(ctx context.Context) error {
	from, uncounted := s.next, !s.NoCount
	pages := make(chan page)
	group, running := errgroup.WithContext(ctx)
	group.Go(func() error {
		defer close(pages)
		return s.list(running, from, true, func(p page) error {
			select {
			case pages <- p:
				return nil
			case <-running.Done():
				return running.Err()
			}
		})
	})
	group.Go(func() error {
		pace := newPacer(s.Rate)
		for p := range pages {
			if err := s.writePage(running, p); err != nil {
				return err
			}
			s.Progress(s.next.Total)
			if uncounted && p.next != "" {
				uncounted = false
				if err := s.count(running, p); err != nil {
					return err
				}
			}
			if err := pace.wait(running, s.next.Total.Bytes-from.Total.Bytes); err != nil {
				return err
			}
		}
		return nil
	})
	if err := group.Wait(); err != nil {
		return err
	}
	if err := s.checkEmpty(); err != nil {
		return err
	}
	if s.lines.Len() > 0 {
		if err := s.endPart(ctx); err != nil {
			return err
		}
	}
	s.next.Bucket, s.next.After, s.next.Last = "", nil, true
	return s.endPart(ctx)
}

func (s *saver) writePage(ctx context.Context, p page) error {
	if p.err != nil {
		return s.leaveOut(p)
	}
	for _, e := range p.entries {
		r := bulk.Record{Bucket: p.bucket, Key: e.Key, Values: bulk.LiveValues(e)}
		if len(r.Values) == 0 {
			continue
		}
		size := bulk.ValueBytes(r.Values)
		large := size > partBytes // gets a part of its own, so that it has all the room
		if s.lines.Len() >= s.partBytes || s.lines.Len() > 0 && (large || s.next.Bucket != p.bucket) {
			if err := s.endPart(ctx); err != nil {
				return err
			}
		}
		before := s.lines.Len()
		if err := appendLine(&s.lines, objectOf(r)); err != nil {
			return err
		}
		if s.sizes != nil && s.lines.Len()-before > smallLine {
			s.sizes.add(r)
		}
		s.next.Bucket, s.next.After = p.bucket, []byte(e.Key)
		s.next.Total.Keys++
		s.next.Total.Bytes += size
	}
	return nil
}

// pacer keeps the average number of bytes a second at or below a rate.
type pacer struct {
	rate  int64 // 0: no limit
	begun time.Time
}

func newPacer(rate int64) pacer { return pacer{rate, time.Now()} }

// wait waits until the rate allows so many bytes since the beginning.
func (p pacer) wait(ctx context.Context, bytes int64) error {
	if p.rate == 0 {
		return ctx.Err()
	}
	return sleep(ctx, time.Duration(float64(bytes)/float64(p.rate)*float64(time.Second))-time.Since(p.begun))
}

func sleep(ctx context.Context, d time.Duration) error {
	if d > 0 {
		select {
		case <-time.After(d):
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}
