package backup

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
)

// ending is a Source that can show, without a reading of all parts, whether it has lost its end.
type ending interface {
	hasEnd(ctx context.Context) (bool, error)
}

var errNoEnd = errors.New("the backup is cut off, or its end is damaged")

// checkEnds reads the beginning and the end of a finished backup. It does not notice damage between them.
func checkEnds(ctx context.Context, shelf Shelf, name string) (*head, error) {
	src, err := shelf.Open(ctx, name)
	if err != nil {
		return nil, err
	}
	defer closeIfCloser(src)
	h, err := readHead(ctx, src, shelf.Place(name))
	e, ok := src.(ending)
	if err != nil || !ok {
		return h, err
	}
	if whole, err := e.hasEnd(ctx); err != nil || !whole {
		return nil, cmp.Or(err, errNoEnd)
	}
	return h, nil
}

// isDamage reports whether the content of a backup has caused err. After other errors, the backup may be whole.
func isDamage(err error) bool {
	_, damaged := errors.AsType[*DamageError](err)
	return damaged || errors.Is(err, errNoBackup) || errors.Is(err, errNoEnd)
}

// hasEnd reports whether the file ends with a whole last part.
func (f *File) hasEnd(context.Context) (bool, error) {
	info, err := f.file.Stat()
	if err != nil {
		return false, err
	}
	for size := int64(64 << 10); ; size *= 4 {
		tail := make([]byte, min(size, info.Size()))
		if _, err := f.file.ReadAt(tail, info.Size()-int64(len(tail))); err != nil {
			return false, err
		}
		if i := bytes.LastIndex(tail, []byte(marker)); i >= 0 {
			return isLastPart(tail[i:])
		}
		if size >= min(info.Size(), maxPart) {
			return false, nil
		}
	}
}

func isLastPart(packed []byte) (bool, error) {
	r, err := newPartReader(bytes.NewReader(packed))
	if err != nil {
		return false, err
	}
	defer r.unpacker.Close()
	p, err := r.next()
	return err == nil && p.Last && p.size == int64(len(packed)), nil
}

// hasEnd reports whether each part that the manifest counts has an object.
func (s *S3) hasEnd(ctx context.Context) (bool, error) {
	names, _, err := s.list(ctx)
	if err != nil {
		return false, err
	}
	text, err := s.bucket.Get(ctx, s.prefix+manifestName, 1<<20)
	if err != nil {
		return false, err
	}
	var m manifest
	return json.Unmarshal(text, &m) == nil && slices.Index(names, nameOfPart(m.Parts))+1 == m.Parts, nil
}
