package backup

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"slices"
)

// ending is a Source that can show, without a reading of all parts, whether it has lost its end.
type ending interface {
	// readEnd returns what the end records as missing, or errNoEnd.
	readEnd(ctx context.Context) (Shortfall, error)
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
	if h.Shortfall, err = e.readEnd(ctx); err != nil {
		return nil, err
	}
	return h, nil
}

// isDamage reports whether the content of a backup has caused err. After other errors, the backup may be whole.
func isDamage(err error) bool {
	_, damaged := errors.AsType[*DamageError](err)
	return damaged || errors.Is(err, errNoBackup) || errors.Is(err, errNoEnd)
}

func (f *File) readEnd(context.Context) (Shortfall, error) {
	t, err := f.lastTrailer()
	return t.Shortfall, err
}

// lastTrailer returns errNoEnd unless the file ends with a whole last part.
func (f *File) lastTrailer() (trailer, error) {
	info, err := f.file.Stat()
	if err != nil {
		return trailer{}, err
	}
	for size := int64(64 << 10); ; size *= 4 {
		tail := make([]byte, min(size, info.Size()))
		if _, err := f.file.ReadAt(tail, info.Size()-int64(len(tail))); err != nil {
			return trailer{}, err
		}
		if i := bytes.LastIndex(tail, []byte(marker)); i >= 0 {
			return unpackLast(tail[i:])
		}
		if size >= min(info.Size(), maxPart) {
			return trailer{}, errNoEnd
		}
	}
}

func unpackLast(packed []byte) (trailer, error) {
	r, err := newPartReader(bytes.NewReader(packed))
	if err != nil {
		return trailer{}, err
	}
	defer r.unpacker.Close()
	p, err := r.next()
	if err != nil || !p.Last || p.size != int64(len(packed)) {
		return trailer{}, errNoEnd
	}
	return p.trailer, nil
}

// readEnd checks that each part that the manifest counts has an object.
func (s *S3) readEnd(ctx context.Context) (Shortfall, error) {
	names, _, err := s.list(ctx)
	if err != nil {
		return Shortfall{}, err
	}
	text, err := s.bucket.Get(ctx, s.prefix+manifestName, 1<<20)
	if err != nil {
		return Shortfall{}, err
	}
	var m manifest
	if json.Unmarshal(text, &m) != nil || slices.Index(names, nameOfPart(m.stored()))+1 != m.stored() {
		return Shortfall{}, errNoEnd
	}
	return m.Shortfall, nil
}
