package bulk

import (
	"fmt"
	"time"
)

// maxOpen bounds finished.Open. Records beyond so many refusals are not remembered.
const maxOpen = 100_000

// finished says which records of an input need no further write. Their keys belong to the application from then on.
type finished struct {
	Fields  string           `json:"fields"`         // how the records were read
	Records int64            `json:"records"`        // how many were read
	Chain   string           `json:"chain"`          // digest of their digests
	Open    map[int64]string `json:"open,omitempty"` // digests of those that were refused, or have had no result

	Type    *string   `json:"type,omitempty"`   // of the bucket; nil: unknown
	Dropped time.Time `json:"dropped,omitzero"` // drops up to this time were before the import

	// Only releases up to 0.3 wrote these.
	Done   map[int64]string `json:"done,omitempty"`   // digests of finished records after Records
	Failed int64            `json:"failed,omitempty"` // refused records that Open lacks
}

// describeFields returns the settings that decide what the text of a record means.
func (s Source) describeFields() string {
	text := fmt.Sprintf("%q %q %t", s.KeyField, s.ValueField, s.Raw)
	if s.KeyEncoding != "" || s.Encoding != "" {
		text += fmt.Sprintf(" %q %q", s.KeyEncoding, s.Encoding)
	}
	return text
}

// chain extends the digest of a sequence of records by one record.
func chain(before, next string) string { return digest([]byte(before + next)) }

// begin takes the next record of the input, and reports whether it is still to be written.
func (f *finished) begin(l line) (open bool) {
	if l.number <= f.Records {
		_, open = f.Open[l.number]
		return open
	}
	sum, done := f.Done[l.number]
	open = !l.blank && (!done || sum != l.digest)
	if l.number > f.Records+1 || len(f.Open) >= maxOpen {
		return open
	}
	f.Records, f.Chain = l.number, chain(f.Chain, l.digest)
	if open {
		if f.Open == nil {
			f.Open = map[int64]string{}
		}
		f.Open[l.number] = l.digest
	}
	return open
}

// end notes that a record needs no further write.
func (f *finished) end(number int64) { delete(f.Open, number) }

// some reports whether a record is finished.
func (f *finished) some() bool { return f.Records > int64(len(f.Open)) }
