package storage

import (
	"errors"
	"fmt"
)

// Formats of a data directory. Open reads all of them, and takes a directory of format 1 to format 2.
const (
	// FormatLong has a journal and long records. Releases 0.1 to 0.4 read and write it.
	FormatLong = 2
	// FormatShort may also have short records, which those releases would take for damage. So they refuse the directory.
	FormatShort = 3
)

// ErrFormatLowered means that Options.Format is below the format of the directory.
var ErrFormatLowered = errors.New("a data directory cannot return to an earlier format")

// chooseFormat returns the format that the directory has once a store is open in it. wanted is Options.Format.
func (d *Dir) chooseFormat(wanted int) (int, error) {
	present := max(d.marked().Format, FormatLong)
	switch {
	case wanted == 0 && d.Identity().Fresh:
		return FormatShort, nil
	case wanted != 0 && wanted < present:
		return 0, fmt.Errorf("%w: %s has format %d", ErrFormatLowered, d.path, present)
	}
	return max(wanted, present), nil
}

// adopt durably gives a directory of format 1 FormatLong, before there is a journal. Releases that know no journal refuse the directory
// from then on: the next start with a journal would lose what they wrote.
func (d *Dir) adopt() error {
	if d.marked().Format >= FormatLong {
		return nil
	}
	return d.mark(func(m *marker) { m.Format = FormatLong })
}
