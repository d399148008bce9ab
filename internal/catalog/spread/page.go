package spread

import (
	"fmt"
	"maps"
	"slices"

	"github.com/dunlindb/dunlin/internal/wire"
)

const (
	pageVersion = 1
	maxRecords  = 1000    // in one page
	maxPage     = 4 << 20 // bytes after which a page ends
)

// pageAfter returns the records whose names come after a name, as many as a page may have.
func pageAfter[R Record](records map[string]R, after string, encode func(R) []byte) []byte {
	names := slices.Sorted(maps.Keys(records))
	at, found := slices.BinarySearch(names, after)
	if found {
		at++
	}
	names = names[at:]
	var page []wire.Message
	for size := 0; len(page) < min(len(names), maxRecords) && size < maxPage; size += len(page[len(page)-1]) {
		page = append(page, encode(records[names[len(page)]]))
	}
	return pageBytes(page, len(names) > len(page))
}

func pageBytes(page []wire.Message, more bool) []byte { return wire.Marshal(pageVersion, &more, &page) }

// parsePage reads the records that come after a name, and whether there are more after them.
func parsePage[R Record](b []byte, after string, parse func([]byte) (R, error)) (page []R, more bool, err error) {
	var records []wire.Message
	if err := wire.Unmarshal(b, pageVersion, &more, wire.Max(maxRecords, &records)); err != nil {
		return nil, false, err
	}
	for _, raw := range records {
		r, err := parse(raw)
		if err != nil {
			return nil, false, err
		}
		if r.Name() <= after {
			return nil, false, fmt.Errorf("%w: %q is no name after %q", wire.ErrMalformed, r.Name(), after)
		}
		page, after = append(page, r), r.Name()
	}
	if more && len(page) == 0 {
		return nil, false, fmt.Errorf("%w: empty page with more to come", wire.ErrMalformed)
	}
	return page, more, nil
}

// ParseAfter reads a request for the page after a name; "" asks for the first.
func ParseAfter(b []byte) (after string, err error) {
	err = wire.Unmarshal(b, pageVersion, wire.Max(MaxName, &after))
	return after, err
}

// AfterBytes is what ParseAfter reads.
func AfterBytes(after string) []byte { return wire.Marshal(pageVersion, &after) }
