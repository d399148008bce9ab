package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/command/bulk"
)

// Existing says what a restore does with the keys that a bucket has.
type Existing string

// The choices for existing keys.
const (
	Refuse  Existing = "refuse" // write nothing
	Keep    Existing = "keep"   // write only absent keys
	Replace Existing = "replace"
)

// RestoreOptions describe a restore.
type RestoreOptions struct {
	Buckets          []string // none: all
	Prefix           string
	Into             string // another name for the one bucket
	Existing         Existing
	AcceptProperties bool // a bucket may end with other properties than the backup's
	Users            bool
	SkipDamaged      bool
	VerifyAll        bool  // read all written keys back, instead of one in a hundred
	DryRun           bool  // change nothing, and return what a restore would do
	Rate             int64 // bytes of values a second; 0: no limit
	Observer

	// Failed receives each key that was refused, or that reads back with another value.
	Failed func(bucket, key string, err error)
}

// Counts say what became of keys.
type Counts struct {
	Totals                      // that were written
	Replaced              int64 // of the written keys, those that held a value
	Kept, Expired, Failed int64
	Checked               int64 // keys that were read back
}

func (c *Counts) add(d Counts) {
	c.Keys, c.Bytes, c.Replaced = c.Keys+d.Keys, c.Bytes+d.Bytes, c.Replaced+d.Replaced
	c.Kept, c.Expired, c.Failed, c.Checked = c.Kept+d.Kept, c.Expired+d.Expired, c.Failed+d.Failed, c.Checked+d.Checked
}

// RestoredBucket is the result of a restore for one bucket.
type RestoredBucket struct {
	Name string            // in the cluster
	Set  client.Properties // that the restore has set
	Counts
	// Unfinished says why the restore has left out the bucket, or its remaining keys. Another run may complete it.
	Unfinished error
	// Differs names the properties of the backup that the bucket lacks. Other differences get a note.
	Differs error
}

// Restored is the result of a restore. All is as the backup says only if no key has failed, no part is damaged, and no bucket
// is unfinished or differs.
type Restored struct {
	Counts
	Buckets []RestoredBucket
	Users   int
	Damages []error
	Lacks   Shortfall // what the backup could not read of the chosen buckets
	Lost    int64     // keys of the damaged parts before the last whole one
	Begun   bool      // the checks before the first write have passed
}

// restorer is one run of Restore.
type restorer struct {
	RestoreOptions
	client   *client.Client
	majority string             // r and w in the buckets that are not strong
	members  []client.Member    // empty if the user may not list them
	lagging  bool               // a replica has not answered, so listings hear only a majority
	targets  map[string]*target // by the name in the backup
	writers  map[form]*bulk.Writer
	pace     pacer
	done     Totals // of the keys that the second reading has passed

	mu      sync.Mutex // guards the counts of the targets, sample and unheard
	result  Restored
	sample  []shaped // of the present part, to be read back
	unheard []shaped // of the present part, to be written without a replica that does not answer
}

// Restore checks the whole backup, and then writes its properties, keys and users to the cluster. A bucket that cannot be
// restored does not stop the others. With Keep, Restore continues an earlier run.
func Restore(ctx context.Context, c *client.Client, src Source, opt RestoreOptions) (Restored, error) {
	r := &restorer{RestoreOptions: opt, client: c, writers: map[form]*bulk.Writer{}}
	var held summary
	info, err := scan(ctx, src, opt.SkipDamaged, func(p part) error { return r.records(p, held.add) })
	if err != nil {
		return r.result, aboutRemoval(ctx, src, err)
	}
	r.result.Damages, r.result.Lost = info.Damages, info.last.Total.Keys-info.Keys
	r.result.Lacks = info.Shortfall.within(r.Buckets)
	targets, err := r.check(ctx, info.Catalogue, held)
	if err != nil {
		return r.result, err
	}
	r.result.Begun = true
	err = r.write(ctx, src, info, targets, held.keys)
	for _, t := range targets {
		if t.untyped > 0 {
			r.Note(fmt.Sprintf("bucket %s: %d of its keys hold plain values, which are older than the type %s or do not fit it; "+
				"they read as before, and take changes after a PUT", t.Name, t.untyped, t.have["type"]))
		}
		if t.unheard {
			r.Note(fmt.Sprintf("bucket %s: a replica does not answer; if it alone holds a value of a restored key, that value may be lost", t.Name))
		}
		r.result.add(t.Counts)
		r.result.Buckets = append(r.result.Buckets, t.RestoredBucket)
	}
	return r.result, err
}

// check returns the buckets to restore. It changes nothing, and its error refuses the whole restore.
func (r *restorer) check(ctx context.Context, cat Catalogue, held summary) ([]*target, error) {
	targets, err := r.choose(cat)
	if err != nil {
		return nil, err
	}
	if reason := cat.Partial(); reason != "" {
		r.Note("the backup is partial: " + reason)
	}
	if held.keys == 0 && r.Prefix != "" && len(r.result.Damages) == 0 {
		r.Note(fmt.Sprintf("no key in the backup starts with %q; check --prefix", r.Prefix))
	}
	if _, r.majority, err = majorityOf(ctx, r.client); err != nil {
		return nil, err
	}
	if !held.soonest.IsZero() {
		if err := bulk.CheckClock(ctx, r.client, held.soonest); err != nil {
			return nil, err
		}
	}
	r.members, _ = r.client.Members(ctx) // without them, the restore only waits longer for one that is down
	r.lagging = len(r.down()) > 0
	prefix := r.Prefix
	if strings.HasPrefix(string(cat.Prefix), prefix) {
		prefix = string(cat.Prefix)
	}
	for _, t := range targets {
		if err := r.inspect(ctx, t, prefix); err != nil {
			return nil, err
		}
	}
	return targets, r.checkSize(ctx, held)
}

// write sets the properties, reads the backup again to write its keys, and makes the users.
func (r *restorer) write(ctx context.Context, src Source, info Info, targets []*target, total int64) error {
	for _, t := range targets {
		if err := r.prepare(ctx, t); err != nil {
			return err
		}
	}
	r.Begin(total)
	if !r.DryRun {
		r.pace = newPacer(r.Rate)
	}
	_, err := scan(ctx, src, r.SkipDamaged, func(p part) error {
		if p.Backup != info.last.Backup {
			return errReplaced
		}
		return r.restorePart(ctx, p)
	})
	r.closeWriters()
	switch {
	case err != nil:
		return aboutRemoval(ctx, src, err)
	case r.done.Keys != total:
		return aboutRemoval(ctx, src, errReplaced)
	}
	for _, t := range targets {
		r.giveQuota(ctx, t)
	}
	if r.Users {
		return r.restoreUsers(ctx, info.Users)
	}
	return nil
}

var errReplaced = errors.New("the backup has changed during the restore")

// records yields the chosen records of a part.
func (r *restorer) records(p part, yield func(bulk.Record) error) error {
	if len(r.Buckets) > 0 && !slices.Contains(r.Buckets, p.Bucket) {
		return nil
	}
	for line := range bytes.Lines(p.lines) {
		record, err := parseObject(line)
		if err != nil {
			return fmt.Errorf("part %d has a line that is no object: %w", p.Part, err)
		}
		if strings.HasPrefix(record.Key, r.Prefix) {
			if err := yield(record); err != nil {
				return err
			}
		}
	}
	return nil
}

// choose returns the buckets to restore.
func (r *restorer) choose(cat Catalogue) (chosen []*target, err error) {
	r.targets = map[string]*target{}
	for _, b := range cat.Buckets {
		if len(r.Buckets) == 0 || slices.Contains(r.Buckets, b.Name) {
			t := &target{RestoredBucket: RestoredBucket{Name: b.Name}, want: b.Properties}
			chosen, r.targets[b.Name] = append(chosen, t), t
		}
	}
	for _, name := range r.Buckets {
		if r.targets[name] == nil {
			return nil, fmt.Errorf("--bucket: the backup has no bucket %q; dunlin backup verify lists its buckets", name)
		}
	}
	if r.Into != "" {
		if len(chosen) != 1 {
			return nil, fmt.Errorf("--into names one bucket, and %d are to be restored; choose one with --bucket", len(chosen))
		}
		chosen[0].Name = r.Into
	}
	return chosen, nil
}

// abandon leaves the rest of a bucket to a later run. If the other buckets would fail as well, it returns the error instead.
func (r *restorer) abandon(ctx context.Context, t *target, err error) error {
	members, silence := r.client.Members(ctx)
	if silence == nil {
		r.members = members // the next bucket need not wait for one that has gone down
	} else if status(silence) == 0 || status(err) == http.StatusUnauthorized {
		return fmt.Errorf("bucket %s: %w", t.Name, err)
	}
	t.Unfinished = err
	return nil
}

// restoreUsers makes the users that do not exist. It leaves the others alone, so that it revives none of their tokens.
func (r *restorer) restoreUsers(ctx context.Context, users []client.User) error {
	if len(users) == 0 {
		r.Note("the backup holds no users")
		return nil
	}
	create := func(u client.User) error {
		_, err := r.client.RestoreUser(ctx, u)
		return err
	}
	if r.DryRun {
		existing, err := r.client.Users(ctx)
		if err != nil {
			return fmt.Errorf("listing the users: %w", err)
		}
		create = func(u client.User) error {
			if slices.ContainsFunc(existing, func(e client.User) bool { return e.Name == u.Name }) {
				return client.ErrUserExists
			}
			return nil
		}
	}
	for _, u := range users {
		switch err := create(u); {
		case err == nil:
			r.result.Users++
		case errors.Is(err, client.ErrUserExists):
			r.Note(fmt.Sprintf("user %s exists and is left as it is", u.Name))
		default:
			return fmt.Errorf("user %s: %w", u.Name, err)
		}
	}
	return nil
}
