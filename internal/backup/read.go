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
	errNoBackup = errors.New("this is no backup of Dunlin; if it is packed or encrypted, pipe it through the program that undoes that")
	errCut      = errors.New("cut off or missing: the backup is incomplete")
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
		return p, fault{errors.New("damaged (checksum)")}
	}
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
func scan(ctx context.Context, src Source, skipDamaged bool, visit func(part) error) (info Info, err error) {
	in, err := src.Open(ctx)
	if err != nil {
		return info, err
	}
	defer in.Close()
	r := &partReader{in: bufio.NewReader(in)}
	if r.unpacker, err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(maxPart)); err != nil {
		return info, err
	}
	defer r.unpacker.Close()
	if err := info.readCatalogue(r); err != nil {
		return info, err
	}
	for reported := false; ctx.Err() == nil; { // reported: the parts since the last whole one are known to be damaged
		p, err := r.next()
		ended := errors.Is(err, io.EOF)
		if _, faulty := errors.AsType[fault](err); err != nil && !faulty && !ended {
			return info, err
		}
		reason, usable := info.judge(p, err)
		if reason != nil && !reported {
			damage := &DamageError{info.last.Part + 1, reason.Error(), info.Keys}
			if !skipDamaged {
				return info, damage
			}
			info.Damages = append(info.Damages, damage)
		}
		if ended {
			return info, nil
		}
		if reported = !usable; !usable {
			continue
		}
		info.add(p, reason == nil)
		if visit != nil {
			if err := visit(p); err != nil {
				return info, err
			}
		}
	}
	return info, ctx.Err()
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
	case p.Backup != info.last.Backup:
		return errors.New("from another backup"), false
	case p.Part != info.last.Part+1:
		return fmt.Errorf("missing: part %d stands in its place", p.Part), p.Part > info.last.Part
	}
	return nil, true
}

// add counts a whole part. After a gap, only its keys are known.
func (info *Info) add(p part, follows bool) {
	if follows {
		info.Bytes += p.Total.Bytes - info.last.Total.Bytes
	}
	info.Keys += int64(bytes.Count(p.lines, []byte("\n")))
	info.Size, info.last = info.Size+p.size, p.trailer
}

func (info *Info) readCatalogue(r *partReader) error {
	head, err := r.in.Peek(len(marker))
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if string(head) != marker[:len(head)] {
		return errNoBackup
	}
	p, err := r.next()
	_, faulty := errors.AsType[fault](err)
	switch {
	case errors.Is(err, io.EOF):
		return &DamageError{Part: 1, Reason: errCut.Error()}
	case faulty:
		return &DamageError{Part: 1, Reason: err.Error()}
	case err != nil:
		return err
	case p.Part != 1:
		return &DamageError{Part: 1, Reason: "missing"}
	}
	err = json.Unmarshal(p.lines, &info.Catalogue)
	if info.Format > format {
		return fmt.Errorf("the backup has format %d, and this program reads format %d; use a later dunlin", info.Format, format)
	}
	if err != nil || info.Format != format {
		return errNoBackup
	}
	info.Size, info.last = p.size, p.trailer
	return nil
}

// Verify reads a whole backup and checks all checksums. A damaged or incomplete one gives a *DamageError.
func Verify(ctx context.Context, src Source) (Info, error) { return scan(ctx, src, false, nil) }
