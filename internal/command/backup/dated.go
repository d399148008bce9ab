package backup

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dunlindb/dunlin/client"
)

// A dated backup is named NUMBER-TIME-SERIES-RANDOM. The number, one above all others on the shelf, orders the backups whatever
// the clock does. The series is a hash of the cluster and of what was selected: a job removes only backups of its own series.
// The random end keeps jobs apart that start together.
var datedName = regexp.MustCompile(`^([0-9]{5,9})-([0-9-]{10}T[0-9]{6}Z)-([0-9a-f]{8})-[a-z2-7]{4}$`)

const (
	nameTime = "2006-01-02T150405Z"

	// abandonedAfter is the age at which an unfinished backup in S3 counts as interrupted, once a later one has finished.
	abandonedAfter = 12 * time.Hour
	cleanupTimeout = 20 * time.Second
)

// dated is a backup that SaveDated has named.
type dated struct {
	Shelved
	number  int
	begun   time.Time
	series  string
	damaged bool // so it does not count among those that are kept
}

func parseDated(b Shelved) (d dated, ok bool) {
	m := datedName.FindStringSubmatch(b.Name)
	if m == nil {
		return d, false
	}
	number, _ := strconv.Atoi(m[1]) // nine digits fit
	begun, err := time.Parse(nameTime, m[2])
	return dated{Shelved: b, number: number, begun: begun, series: m[3]}, err == nil
}

func (d dated) compare(e dated) int {
	return cmp.Or(cmp.Compare(d.number, e.number), strings.Compare(d.Name, e.Name))
}

// listDated returns the dated backups, the newest first.
func listDated(ctx context.Context, shelf Shelf) (all []dated, err error) {
	shelved, err := shelf.List(ctx)
	for _, b := range shelved {
		if d, ok := parseDated(b); ok {
			all = append(all, d)
		}
	}
	slices.SortFunc(all, func(a, b dated) int { return b.compare(a) })
	return all, err
}

// nextDated names the backup that follows all others.
func nextDated(all []dated, cat Catalogue) dated {
	d := dated{number: 1, begun: cat.Begun, series: checksum([]byte(cat.scope()))[:8]}
	if len(all) > 0 {
		d.number = all[0].number + 1
	}
	d.Name = fmt.Sprintf("%05d-%s-%s-%s", d.number, d.begun.Format(nameTime), d.series, strings.ToLower(rand.Text()[:4]))
	return d
}

// newestOfEachSeries returns finished backups, the newest first.
func newestOfEachSeries(all []dated) (newest []dated) {
	for _, d := range all {
		if d.Finished && !slices.ContainsFunc(newest, func(e dated) bool { return e.series == d.series }) {
			newest = append(newest, d)
		}
	}
	return newest
}

// Dated is the result of SaveDated.
type Dated struct {
	Info
	Place   string  // of the new backup; empty if it was not finished and verified
	Damaged []error // name the older backups that are damaged, and stay
}

// SaveDated writes a new backup to the shelf. When that has verified, it removes all but the newest keep backups of the same
// cluster and selection. It never continues an earlier backup. An error may come with a finished backup.
// An incomplete backup removes no finished one.
func SaveDated(ctx context.Context, c *client.Client, shelf Shelf, keep int, opt SaveOptions) (res Dated, err error) {
	s, err := newSaver(ctx, c, opt)
	if err != nil {
		return res, err
	}
	all, err := listDated(ctx, shelf)
	if err != nil {
		return res, err
	}
	own := nextDated(all, s.now)
	if s.earlier, err = predecessor(ctx, shelf, all, own, s.now.Cluster); err != nil {
		return res, err
	}
	s.guarded = !s.now.selects() || slices.ContainsFunc(all, func(d dated) bool { return d.Finished && d.series == own.series })
	leftovers := removeInterrupted(shelf, all) // first, because they may fill the disk
	store, err := shelf.Create(ctx, own.Name)
	if err != nil {
		return res, err
	}
	res.Info, err = s.write(ctx, store)
	closeIfCloser(store)
	foreign := s.earlier != nil && s.earlier.Cluster != s.now.Cluster && !opt.Force
	if errors.Is(err, ErrIncomplete) {
		if foreign {
			s.Warn("the earlier backups in that place are of another cluster; check --url")
		}
		res.Place = shelf.Place(own.Name)
		return res, errors.Join(fmt.Errorf("%s: %w; all earlier backups are kept", res.Place, err), leftovers)
	}
	if errors.Is(err, ErrUnrestorable) {
		err = fmt.Errorf("%s: %w; until then, the last backup that can be restored is kept, too", shelf.Place(own.Name), err)
		return res, errors.Join(err, leftovers, res.prune(ctx, shelf, own, keep, true))
	}
	if err != nil {
		cleanup, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
		defer cancel()
		_ = shelf.Remove(cleanup, own.Name) // a later job removes what is left
		return res, err
	}
	res.Place = shelf.Place(own.Name)
	if err := errors.Join(leftovers, res.prune(ctx, shelf, own, keep, false)); err != nil {
		return res, fmt.Errorf("%s is written and verified, but older backups could not be removed: %w", res.Place, err)
	}
	if foreign {
		return res, fmt.Errorf("%s is written and verified, but the earlier backups there are of another cluster; check --url. "+
			"They stay until you remove them, and this is reported only once", res.Place)
	}
	return res, nil
}

// predecessor returns the newest backup of the same series, or else of the same cluster, or else of any. It returns nil if
// there is none. It passes over damaged backups, so that they do not stop the job.
func predecessor(ctx context.Context, shelf Shelf, all []dated, own dated, cluster string) (best *head, err error) {
	for _, d := range newestOfEachSeries(all) {
		h, err := headOf(ctx, shelf, d.Name)
		switch {
		case err != nil && d.series == own.series:
			return &head{Catalogue: Catalogue{Cluster: cluster}, place: shelf.Place(d.Name), hasKeys: true}, ctx.Err()
		case err != nil:
		case d.series == own.series:
			return h, nil
		case best == nil, best.Cluster != cluster && h.Cluster == cluster:
			best = h
		}
	}
	return best, ctx.Err()
}

func headOf(ctx context.Context, shelf Shelf, name string) (*head, error) {
	src, err := shelf.Open(ctx, name)
	if err != nil {
		return nil, err
	}
	defer closeIfCloser(src)
	return readHead(ctx, src, shelf.Place(name))
}

func closeIfCloser(place any) {
	if c, ok := place.(io.Closer); ok {
		_ = c.Close() // a finished backup is synced already
	}
}

// removeInterrupted removes the unfinished files of a directory that no job has locked. S3 has no locks, so prune cleans it.
func removeInterrupted(shelf Shelf, all []dated) (failed error) {
	if _, locks := shelf.(dirShelf); !locks {
		return nil
	}
	for _, d := range all {
		if d.Finished {
			continue
		}
		// Shelf.Remove would also remove the backup if its job has finished it since the listing.
		f, err := lockPartial(shelf.Place(d.Name) + partialSuffix)
		if err == nil {
			err = errors.Join(os.Remove(f.Name()), f.Close())
		}
		if !errors.Is(err, ErrBusy) {
			failed = errors.Join(failed, err)
		}
	}
	return failed
}

// prune removes the surplus of own's series. It removes nothing that is newer than own, so of overlapping jobs the newest
// backup always stays. With spareOne, the newest backup of the surplus that passes Check stays, too.
func (res *Dated) prune(ctx context.Context, shelf Shelf, own dated, keep int, spareOne bool) error {
	all, err := listDated(ctx, shelf)
	if err != nil {
		return err
	}
	_, isDir := shelf.(dirShelf)
	for i, d := range all {
		if !d.Finished || d.series != own.series || d.Name == own.Name || slices.Contains(surplus(all, own, keep), d) {
			continue
		}
		switch h, err := checkEnds(ctx, shelf, d.Name); {
		case isDamage(err):
			all[i].damaged, res.Damaged = true, append(res.Damaged, fmt.Errorf("%s: %w", shelf.Place(d.Name), err))
		case isDir: // a file that cannot be read may be incomplete
			all[i].incomplete = err != nil || !h.Shortfall.IsZero()
		}
	}
	var failed error
	for _, d := range surplus(all, own, keep) {
		if spareOne && d.Finished {
			err := checkShelved(ctx, shelf, d.Name)
			if spareOne = err != nil; !isDamage(err) && !errors.Is(err, ErrUnrestorable) && !errors.Is(err, ErrIncomplete) {
				continue
			}
		}
		if err := shelf.Remove(ctx, d.Name); !errors.Is(err, ErrBusy) {
			failed = errors.Join(failed, err)
		}
	}
	return failed
}

func checkShelved(ctx context.Context, shelf Shelf, name string) error {
	src, err := shelf.Open(ctx, name)
	if err != nil {
		return err
	}
	defer closeIfCloser(src)
	info, err := Check(ctx, src)
	return cmp.Or(err, info.Shortfall.Err())
}

// surplus chooses from all, which has the newest first. A damaged or incomplete backup stays until keep newer whole ones exist.
func surplus(all []dated, own dated, keep int) (out []dated) {
	newer := 0 // backups that count
	for _, d := range all {
		if d.series != own.series {
			continue
		}
		abandoned := !d.Finished && own.begun.Sub(d.begun).Abs() > abandonedAfter
		if d.compare(own) < 0 && (abandoned || d.Finished && newer >= keep) {
			out = append(out, d)
		}
		if d.Finished && !d.damaged && !d.incomplete {
			newer++
		}
	}
	return out
}
