package backup

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/klauspost/compress/zstd"
)

// Source is a place from which a backup can be read several times.
type Source interface {
	// Open returns the parts, one after another.
	Open(ctx context.Context) (io.ReadCloser, error)
}

// sealed is a Source that records apart from its parts what it holds.
type sealed interface {
	// checkSeal returns a gap if that record is missing or differs from info.
	checkSeal(ctx context.Context, info Info) error
}

func checkSeal(ctx context.Context, src Source, info Info) error {
	if s, ok := src.(sealed); ok {
		return s.checkSeal(ctx, info)
	}
	return nil
}

// gap is the error of a Source that lacks a piece, such as a sector or an object. The next Read continues behind the piece.
type gap struct{ error }

func (g gap) Unwrap() error { return g.error }

// pastGaps is a reader that records gaps as damages, and reads on.
type pastGaps struct {
	io.Reader
	info *Info
}

func (r pastGaps) Read(p []byte) (int, error) {
	for {
		n, err := r.Reader.Read(p)
		if g, ok := errors.AsType[gap](err); ok {
			r.info.Damages, err = append(r.info.Damages, g.error), nil
		}
		if n > 0 || err != nil {
			return n, err
		}
	}
}

// Info is what reading a backup has shown.
type Info struct {
	Catalogue
	Totals        // of the parts that are whole
	Size    int64 // bytes of the parts that are whole
	Damages []error

	last trailer // of the last whole part
}

// DamageError says that a backup is damaged or cut.
type DamageError struct {
	Part   int // the first that is affected
	Reason string
	Keys   int64 // in the parts before it
}

func (e *DamageError) Error() string {
	return fmt.Sprintf("part %d is %s; the parts before it hold %d keys", e.Part, e.Reason, e.Keys)
}

var (
	errNoBackup    = errors.New("this is no backup of Dunlin; if it is packed or encrypted, pipe it through the program that undoes that")
	errUnfinished  = errors.New("the backup is unfinished, and the command that began it continues it")
	errNoWholePart = errors.New("no part of the backup is whole")
	errCut         = errors.New("cut off or missing: the backup is incomplete")
)

// fault is what is wrong with one part.
type fault struct{ error }

// part is a part whose checksums hold.
type part struct {
	trailer
	lines []byte // without the trailer; valid until the next part is read
	size  int64  // packed
}

// partReader reads the parts of a backup.
type partReader struct {
	in       *bufio.Reader
	unpacker *zstd.Decoder
	packed   bytes.Buffer
	text     []byte

	// endsAtLast ignores what follows the last part. In S3, a job that another has discarded may still add one object there.
	endsAtLast bool
}

// newPartReader returns a reader of in. The caller closes its unpacker.
func newPartReader(in io.Reader) (*partReader, error) {
	unpacker, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(maxPart))
	return &partReader{in: bufio.NewReader(in), unpacker: unpacker}, err
}

// next returns the next part, a fault, or io.EOF. After a fault it continues at the next marker.
func (r *partReader) next() (p part, err error) {
	head, err := r.in.Peek(len(marker) + 4)
	switch {
	case len(head) == 0 || err != nil && !errors.Is(err, io.EOF):
		return p, err
	case err != nil:
		return p, r.skip(errCut)
	case string(head[:len(marker)]) != marker || binary.LittleEndian.Uint32(head[len(marker):]) > maxPart:
		return p, r.skip(errors.New("damaged (its beginning)"))
	}
	size := int64(binary.LittleEndian.Uint32(head[len(marker):]))
	r.packed.Reset()
	r.packed.Grow(len(head) + int(size) + bytes.MinRead) // growing by steps would take twice the memory
	if _, err := io.CopyN(&r.packed, r.in, int64(len(head))+size); errors.Is(err, io.EOF) {
		return p, r.reread(errCut)
	} else if err != nil {
		return p, err
	}
	p.size = int64(r.packed.Len())
	if r.text, err = r.unpacker.DecodeAll(r.packed.Bytes()[len(head):], r.text[:0]); err != nil {
		return p, r.reread(fmt.Errorf("damaged (%w)", err))
	}
	p.lines = r.text[:bytes.LastIndexByte(bytes.TrimSuffix(r.text, []byte("\n")), '\n')+1]
	if json.Unmarshal(r.text[len(p.lines):], &p.trailer) != nil || p.SHA256 != checksum(p.lines) {
		return p, r.reread(errors.New("damaged (checksum)"))
	}
	p.Last = p.Last || p.Incomplete
	return p, nil
}

// reread puts the bytes of a faulty part back, because its length may be wrong, and skips to the next marker.
func (r *partReader) reread(reason error) error {
	r.in = bufio.NewReader(io.MultiReader(bytes.NewReader(r.packed.Bytes()), r.in))
	r.packed = bytes.Buffer{}
	return r.skip(reason)
}

// skip passes over at least one byte, up to the next marker, and returns reason as a fault.
func (r *partReader) skip(reason error) error {
	for n := 1; ; {
		_, _ = r.in.Discard(n) // the bytes are buffered
		window, err := r.in.Peek(r.in.Size())
		if err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		if n = bytes.Index(window, []byte(marker)); n < 0 && err != nil {
			n = len(window)
		}
		if n >= 0 {
			_, _ = r.in.Discard(n)
			return fault{reason}
		}
		n = len(window) - len(marker)
	}
}

// scan reads a backup and calls visit, if not nil, for each whole part after the catalogue. Without skipDamaged it ends at
// the first damage, with a *DamageError and the Info of the parts before it.
//
// With skipDamaged and without the first part, the other parts supply the catalogue. Those of release 0.3 cannot:
// their buckets have nil as Properties.
func scan(ctx context.Context, src Source, skipDamaged bool, visit func(part) error) (info Info, err error) {
	in, err := src.Open(ctx)
	if err != nil {
		return info, err
	}
	defer in.Close()
	r, err := newPartReader(in)
	if err != nil {
		return info, err
	}
	defer r.unpacker.Close()
	if skipDamaged {
		r.in.Reset(pastGaps{in, &info})
	}
	head, err := r.in.Peek(len(marker))
	if err != nil && !errors.Is(err, io.EOF) {
		return info, err
	}
	marked := string(head) == marker[:len(head)]
	if !marked && !skipDamaged {
		return info, fmt.Errorf("%w; if its beginning is damaged, dunlin restore --damaged skip looks for whole parts", errNoBackup)
	}
	_, r.endsAtLast = src.(sealed)
	err = info.readParts(ctx, r, skipDamaged, visit)
	if _, damaged := errors.AsType[*DamageError](err); damaged {
		if seal := checkSeal(ctx, src, info); errors.Is(seal, errUnfinished) {
			return info, fmt.Errorf("%w; %w", seal, err)
		}
	}
	switch {
	case err != nil:
		return info, err
	case info.last.Part == 0 && !marked:
		return info, errNoBackup
	case info.last.Part == 0:
		return info, fmt.Errorf("%w: %v", errNoWholePart, info.Damages[0])
	}
	err = checkSeal(ctx, src, info)
	if g, ok := errors.AsType[gap](err); ok && skipDamaged {
		info.Damages, err = append(info.Damages, g.error), nil
	}
	return info, err
}

func (info *Info) readParts(ctx context.Context, r *partReader, skipDamaged bool, visit func(part) error) error {
	hasCatalogue := false
	for reported := false; ctx.Err() == nil; { // reported: the parts since the last whole one are known to be damaged
		p, err := r.next()
		ended := errors.Is(err, io.EOF)
		if _, faulty := errors.AsType[fault](err); err != nil && !faulty && !ended {
			return err
		}
		reason, usable := info.judge(p, err)
		if reason != nil && !reported {
			damage := &DamageError{info.last.Part + 1, reason.Error(), info.Keys}
			if !skipDamaged {
				return damage
			}
			info.Damages = append(info.Damages, damage)
		}
		if ended {
			return nil
		}
		if reported = !usable; !usable {
			continue
		}
		if p.Part == 1 {
			hasCatalogue, err = true, info.readCatalogue(p)
		} else if !hasCatalogue {
			err = info.rebuildCatalogue(p)
		}
		if err != nil {
			return err
		}
		if info.add(p); visit != nil && p.Part > 1 {
			if err := visit(p); err != nil {
				return err
			}
		}
		if p.Last && r.endsAtLast {
			return nil
		}
	}
	return ctx.Err()
}

// judge returns what is wrong at this place of the backup, if anything, and whether p can be used.
func (info *Info) judge(p part, err error) (reason error, usable bool) {
	switch ended := errors.Is(err, io.EOF); {
	case info.last.Last && ended:
		return nil, false
	case info.last.Last:
		return errors.New("one too many: bytes follow the end of the backup"), false
	case ended:
		return errCut, false
	case err != nil:
		return err, false
	case info.last.Part > 0 && p.Backup != info.last.Backup:
		return errors.New("from another backup"), false
	case p.Part != info.last.Part+1:
		return fmt.Errorf("missing: part %d stands in its place", p.Part), p.Part > info.last.Part
	case p.Previous != "" && p.Previous != info.last.SHA256,
		p.Previous == "" && p.Total.Keys != info.last.Total.Keys+p.keys(): // release 0.3 has only the counts
		return errors.New("from another job than the part before it, so keys may be missing"), true
	}
	return nil, true
}

// keys returns the number of keys in the part.
func (p part) keys() int64 {
	if p.Part == 1 {
		return 0
	}
	return int64(bytes.Count(p.lines, []byte("\n")))
}

// add counts a whole part. After a missing part, only its keys are known.
func (info *Info) add(p part) {
	if p.Part == info.last.Part+1 {
		info.Bytes += p.Total.Bytes - info.last.Total.Bytes
	}
	if !p.Shortfall.IsZero() {
		info.Shortfall = p.Shortfall
	}
	info.Keys += p.keys()
	info.Size, info.last = info.Size+p.size, p.trailer
}

func (info *Info) readCatalogue(p part) error {
	if err := json.Unmarshal(p.lines, &info.Catalogue); err != nil && info.Format <= format {
		return errNoBackup
	}
	return checkFormat(info.Format)
}

// rebuildCatalogue adds what p knows to a catalogue whose own part is lost.
func (info *Info) rebuildCatalogue(p part) error {
	known := p.Bucket == "" || info.indexOf(p.Bucket) >= 0
	switch {
	case p.Catalogue == nil && !known:
		info.Buckets = append(info.Buckets, Bucket{Name: p.Bucket})
		info.Damages = append(info.Damages, fmt.Errorf("the properties of bucket %s were only in part 1; "+
			"if it had any, set them with dunlin bucket set, and restore it again with --existing replace", p.Bucket))
	case p.Catalogue != nil && p.Last:
		info.Catalogue = *p.Catalogue
	case p.Catalogue != nil && !known:
		buckets := append(info.Buckets, p.Catalogue.Buckets...)
		info.Catalogue = *p.Catalogue
		info.Buckets = buckets
	}
	if p.Catalogue == nil {
		return nil
	}
	return checkFormat(p.Catalogue.Format)
}

func checkFormat(version int) error {
	switch {
	case version > format:
		return fmt.Errorf("the backup has format %d, and this program reads format %d; use a later dunlin", version, format)
	case version < 1:
		return errNoBackup
	}
	return nil
}

// Verify reads a whole backup and checks all checksums. A damaged or incomplete one gives a *DamageError.
func Verify(ctx context.Context, src Source) (Info, error) { return scan(ctx, src, false, nil) }
