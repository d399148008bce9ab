package backup

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/dunlindb/dunlin/internal/command/backup/s3"
)

const (
	manifestName = "manifest.json"
	// incompleteName is an object that marks a backup with a Shortfall. A listing shows it even if the objects are archived.
	incompleteName = "incomplete.txt"
)

var partName = regexp.MustCompile(`^[0-9]{8}\.dunlin$`)

func nameOfPart(number int) string { return fmt.Sprintf("%08d.dunlin", number) }

// manifest marks a backup in S3 as finished.
type manifest struct {
	Format int       `json:"dunlin_backup"`
	Backup string    `json:"backup,omitempty"` // as in the trailers; release 0.3 has none
	Begun  time.Time `json:"begun"`
	Parts  int       `json:"parts"`
	Total  Totals    `json:"total"`

	// With a Shortfall, Parts counts one part too many. A program that does not know this field then sees a backup that is cut off.
	Shortfall Shortfall `json:"shortfall,omitzero"`
}

// stored returns the number of parts that the backup has.
func (m manifest) stored() int {
	if m.Shortfall.IsZero() {
		return m.Parts
	}
	return m.Parts - 1
}

// ErrRemoved says that a backup in S3 has disappeared under its reader. An open file outlasts its removal.
var ErrRemoved = errors.New("the backup was removed while it was read, perhaps by a job with --keep")

// S3Options say where an S3-compatible store is, and how it is used.
type S3Options = s3.Options

// S3 is a backup in an S3-compatible store: one object for each part, and a manifest once it is finished.
//
// S3 has no locks, so two jobs may write to one path. A job never replaces an object, and ends when it finds one of
// another job. Where the store ignores If-None-Match, the chain of the parts still keeps a mixture from verifying.
type S3 struct {
	bucket *s3.Bucket
	place  string // as a URL
	prefix string // of the keys

	finished   bool // the backup had a manifest when it was opened
	incomplete bool // the last listing had the object incompleteName

	writing bool
	listed  []string                     // the parts that Open has found; nil before Open
	written map[string][sha256.Size]byte // the parts that this job has stored
	first   [sha256.Size]byte            // of the first part, when it was last read
}

// CreateS3 returns the place s3://BUCKET/PATH as a Store. It refuses a finished backup, which it could not replace in
// one step. It accepts an incomplete one, which Save completes.
func CreateS3(ctx context.Context, place string, opt S3Options) (*S3, error) {
	s, err := connectS3(place, opt)
	if err != nil {
		return nil, err
	}
	return s, s.create(ctx)
}

// OpenS3 returns the place s3://BUCKET/PATH as a Source. A missing manifest is reported like a damage, when the backup is read.
func OpenS3(ctx context.Context, place string, opt S3Options) (*S3, error) {
	s, err := connectS3(place, opt)
	if err != nil {
		return nil, err
	}
	return s, s.find(ctx)
}

// splitS3 returns the bucket of s3://BUCKET/PATH, and the beginning of the keys below the path.
func splitS3(place string) (bucket, prefix string) {
	bucket, path, _ := strings.Cut(strings.TrimPrefix(place, "s3://"), "/")
	if path = strings.Trim(path, "/"); path != "" {
		prefix = path + "/"
	}
	return bucket, prefix
}

func connectS3(place string, opt S3Options) (*S3, error) {
	name, prefix := splitS3(place)
	if name == "" || prefix == "" {
		return nil, fmt.Errorf("%s lacks a bucket or a path; write s3://BUCKET/PATH", place)
	}
	bucket, err := s3.Open(name, opt)
	return &S3{bucket: bucket, place: place, prefix: prefix}, err
}

func (s *S3) create(ctx context.Context) error {
	s.writing, s.written = true, map[string][sha256.Size]byte{}
	_, finished, err := s.list(ctx)
	if s.finished = finished; err == nil && finished && !s.incomplete {
		err = errFinished(s.place)
	}
	return err
}

func (s *S3) find(ctx context.Context) error {
	parts, finished, err := s.list(ctx)
	if err == nil && !finished && len(parts) == 0 {
		err = fmt.Errorf("there is no backup at %s; name the path that holds its %s; dunlin backup list shows those that --keep has made",
			s.place, manifestName)
	}
	s.finished = finished
	return err
}

// aboutRemoval returns ErrRemoved in place of err if the backup has lost its manifest since it was opened.
func aboutRemoval(ctx context.Context, src Source, err error) error {
	s, ok := src.(*S3)
	if err == nil || !ok || !s.finished || s.writing {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, cleanupTimeout)
	defer cancel()
	if _, finished, unknown := s.list(ctx); unknown == nil && !finished {
		return ErrRemoved
	}
	return err
}

// list returns the sorted names of the parts, and whether there is a manifest.
func (s *S3) list(ctx context.Context) (parts []string, finished bool, err error) {
	objects, err := s.bucket.List(ctx, s.prefix)
	parts, s.incomplete = []string{}, false
	for _, o := range objects {
		if name := strings.TrimPrefix(o.Key, s.prefix); partName.MatchString(name) {
			parts = append(parts, name)
		} else if name == manifestName {
			finished = true
		} else if name == incompleteName {
			s.incomplete = true
		}
	}
	return parts, finished, err
}

func (s *S3) errBusy() error {
	return fmt.Errorf("%w %s, so this one has stopped; give each job a path of its own", ErrBusy, s.place)
}

func (s *S3) put(ctx context.Context, name string, content []byte) error {
	err := s.bucket.Create(ctx, s.prefix+name, content)
	if errors.Is(err, fs.ErrExist) {
		return s.errBusy()
	}
	return err
}

// Append stores a part.
func (s *S3) Append(ctx context.Context, number int, part []byte) error {
	err := s.put(ctx, nameOfPart(number), part)
	if err == nil {
		s.written[nameOfPart(number)] = sha256.Sum256(part)
	}
	return err
}

// Truncate deletes the later parts and the mark of an incomplete backup. It deletes nothing if another job has added a part
// since Open, and stops if one finishes meanwhile.
func (s *S3) Truncate(ctx context.Context, parts int, _ int64) error {
	names, finished, err := s.list(ctx)
	if err != nil {
		return err
	}
	if finished || s.listed != nil && !slices.Equal(names, s.listed) {
		return s.errBusy()
	}
	s.listed = nil
	clear(s.written)
	names = slices.DeleteFunc(names, func(name string) bool { return name <= nameOfPart(parts) })
	if s.incomplete {
		names = append(names, incompleteName)
	}
	for _, name := range names {
		if err := s.bucket.DeleteUnless(ctx, s.prefix+name, s.prefix+manifestName); errors.Is(err, fs.ErrExist) {
			return s.errBusy()
		} else if err != nil {
			return err
		}
	}
	return nil
}

func (s *S3) remove(ctx context.Context, names []string) error {
	for _, name := range names {
		if err := s.bucket.Delete(ctx, s.prefix+name); err != nil {
			return err
		}
	}
	return nil
}

// Commit stores the manifest. It takes the manifest back if another job has deleted parts since they were verified.
func (s *S3) Commit(ctx context.Context, info Info) error {
	m := manifest{format, info.last.Backup, info.Begun, info.last.Part, info.Totals, info.Shortfall}
	if !m.Shortfall.IsZero() {
		m.Parts++
		if err := s.put(ctx, incompleteName, fmt.Appendln(nil, m.Shortfall)); err != nil {
			return err
		}
	}
	text, err := json.Marshal(m)
	if err != nil {
		return err
	}
	if err := s.put(ctx, manifestName, append(text, '\n')); err != nil {
		return err
	}
	// A job that restarts deletes the first part first, and may have written all parts anew.
	first, err := s.bucket.Get(ctx, s.prefix+nameOfPart(1), maxPart)
	if err == nil && sha256.Sum256(first) != s.first || errors.Is(err, fs.ErrNotExist) {
		return errors.Join(s.errBusy(), s.remove(ctx, []string{manifestName}))
	}
	return err
}

// checkSeal compares the manifest with the parts.
func (s *S3) checkSeal(ctx context.Context, info Info) error {
	if s.writing {
		return nil
	}
	text, err := s.bucket.Get(ctx, s.prefix+manifestName, 1<<20)
	var m manifest
	switch {
	case errors.Is(err, fs.ErrNotExist):
		err = fmt.Errorf("%s has no %s: %w", s.place, manifestName, errUnfinished)
	case err != nil:
	case json.Unmarshal(text, &m) != nil:
		err = fmt.Errorf("the %s of %s is damaged", manifestName, s.place)
	case len(info.Damages) > 0: // the counts differ for a known reason
	case m.stored() != info.last.Part || m.Total != info.Totals || m.Backup != "" && m.Backup != info.last.Backup:
		err = fmt.Errorf("the %s of %s is from another job: it counts %d keys in %d parts, and there are %d in %d",
			manifestName, s.place, m.Total.Keys, m.stored(), info.Keys, info.last.Part)
	}
	if err == nil || ctx.Err() != nil {
		return err
	}
	return gap{err}
}

// Open returns the content of all parts.
func (s *S3) Open(ctx context.Context) (_ io.ReadCloser, err error) {
	if s.listed, _, err = s.list(ctx); err != nil {
		return nil, err
	}
	return io.NopCloser(&objects{ctx: ctx, s3: s, names: s.listed}), nil
}

// objects reads one object after another. It fetches each whole, so that a slow reader holds no connection open.
type objects struct {
	ctx   context.Context
	s3    *S3
	names []string
	rest  bytes.Reader
	lost  bool // the previous object could not be read
}

func (o *objects) Read(p []byte) (int, error) {
	for o.rest.Len() == 0 && len(o.names) > 0 {
		if o.lost {
			if _, err := o.s3.bucket.List(o.ctx, o.s3.prefix+manifestName); err != nil {
				return 0, errors.New(err.Error()) // the whole store is down, so the other objects are not lost
			}
		}
		name := o.names[0]
		o.names = o.names[1:]
		content, err := o.s3.bucket.Get(o.ctx, o.s3.prefix+name, maxPart)
		if o.lost = err != nil; o.lost {
			return 0, gap{errors.New(err.Error())} // not wrapped: an io.EOF in it is not the end of the backup
		}
		if sum, ours := o.s3.written[name]; ours && sum != sha256.Sum256(content) {
			return 0, fmt.Errorf("%s of %s is not as this job wrote it: another job uses that path, or the store has damaged it", name, o.s3.place)
		}
		if name == nameOfPart(1) {
			o.s3.first = sha256.Sum256(content)
		}
		o.rest.Reset(content)
	}
	return o.rest.Read(p)
}

// s3Shelf is a path with a path below it for each backup.
type s3Shelf struct {
	bucket       *s3.Bucket
	name, prefix string
}

// S3Shelf returns the place s3://BUCKET/PATH or s3://BUCKET as a Shelf.
func S3Shelf(_ context.Context, place string, opt S3Options) (Shelf, error) {
	name, prefix := splitS3(place)
	bucket, err := s3.Open(name, opt)
	if err != nil {
		return nil, err
	}
	return s3Shelf{bucket, name, prefix}, nil
}

func (s s3Shelf) Place(name string) string { return "s3://" + s.name + "/" + s.prefix + name }

func (s s3Shelf) at(name string) *S3 {
	return &S3{bucket: s.bucket, place: s.Place(name), prefix: s.prefix + name + "/"}
}

func (s s3Shelf) List(ctx context.Context) ([]Shelved, error) {
	objects, err := s.bucket.List(ctx, s.prefix)
	backups := map[string]Shelved{}
	for _, o := range objects {
		name, file, _ := strings.Cut(strings.TrimPrefix(o.Key, s.prefix), "/")
		if file == manifestName || file == incompleteName || partName.MatchString(file) {
			b := backups[name]
			backups[name] = Shelved{name, b.Finished || file == manifestName, b.Size + o.Size, b.incomplete || file == incompleteName}
		}
	}
	return sortedByName(backups), err
}

func (s s3Shelf) Create(ctx context.Context, name string) (Store, error) {
	b := s.at(name)
	return b, b.create(ctx)
}

func (s s3Shelf) Open(ctx context.Context, name string) (Source, error) {
	b := s.at(name)
	return b, b.find(ctx)
}

// Remove deletes the manifest first.
func (s s3Shelf) Remove(ctx context.Context, name string) error {
	b := s.at(name)
	parts, finished, err := b.list(ctx)
	if err != nil {
		return err
	}
	if finished {
		parts = slices.Insert(parts, 0, manifestName)
	}
	if b.incomplete {
		parts = append(parts, incompleteName)
	}
	return b.remove(ctx, parts)
}
