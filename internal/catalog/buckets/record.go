package buckets

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/dunlindb/dunlin/internal/wire"
)

// maxStamp leaves room to count a stamp up.
const maxStamp = 1 << 62

// record is one bucket's properties as stored and sent. Records are on disks, so this package must read each format for ever.
// A record is written in the oldest format that holds its properties, so that older programs can read it.
type record struct {
	bucket string
	Properties
}

// Name implements spread.Record.
func (r record) Name() string { return r.bucket }

// fields returns the fields of a format, for package wire. A duration's field is a copy in milliseconds, which millis has, too.
func (r *record) fields(format int) (fields []any, millis map[*time.Duration]*int64) {
	fields = []any{format, wire.Max(MaxName, &r.bucket), &r.Version.Stamp, &r.Version.Node}
	millis = map[*time.Duration]*int64{}
	for _, x := range properties {
		if x.format > format {
			break
		}
		value := x.pointer(&r.Properties)
		if d, ok := value.(*time.Duration); ok {
			millis[d] = new(d.Milliseconds())
			value = millis[d]
		}
		fields = append(fields, wire.Max(x.bound, value))
	}
	return fields, millis
}

// Bytes implements spread.Record.
func (r record) Bytes() []byte {
	format := 1
	for _, x := range properties {
		if x.isSet(&r.Properties) {
			format = x.format
		}
	}
	fields, _ := r.fields(format)
	return wire.Marshal(fields...)
}

func parseRecord(b []byte) (r record, err error) {
	latest := properties[len(properties)-1].format
	fields, millis := r.fields(latest)
	var earlier []int
	for format := 1; format < latest; format++ {
		earlier = append(earlier, len(fields)-(latest-format)) // each later format appends one field
	}
	if err := wire.UnmarshalFormats(b, fields, earlier...); err != nil {
		return record{}, fmt.Errorf("bucket properties: %w", err)
	}
	for d, ms := range millis {
		*d = time.Duration(*ms) * time.Millisecond
	}
	if err := r.check(); err != nil {
		return r, err
	}
	if !bytes.Equal(r.Bytes(), b) { // also of a later version, of which this program would forget a part
		return r, fmt.Errorf("%w: bucket properties of another version", wire.ErrMalformed)
	}
	return r, nil
}

// check refuses records that Set cannot produce.
func (r record) check() error {
	if err := errors.Join(CheckName(r.bucket), r.checkType()); err != nil {
		return fmt.Errorf("%w: %v", wire.ErrMalformed, err)
	}
	for _, x := range properties {
		if !x.isValid(x.name, &r.Properties) {
			return fmt.Errorf("%w: a value of the bucket property %s that no node stores", wire.ErrMalformed, x.name)
		}
	}
	if v := r.Version; v.Stamp == 0 || v.Stamp > maxStamp || v.Node.IsZero() {
		return fmt.Errorf("%w: bucket properties that no node stores", wire.ErrMalformed)
	}
	return nil
}

// Identity implements spread.Record. Nodes of all releases make the same digests of what all can read. Sessions, regions and types have
// fixed places in an identity, and later properties have tags.
func (r record) Identity() []byte {
	b := binary.BigEndian.AppendUint64([]byte{byte(len(r.bucket))}, uint64(r.Version.Stamp))
	b = append(append(b, r.Version.Node[:]...), r.bucket...)
	if r.Session {
		b = append(b, 1)
	}
	if r.namesRegions() {
		b = append(b, " "+r.R+" "+r.W+" "...)
	}
	for _, x := range properties {
		if x.tag != "" && x.isSet(&r.Properties) {
			b = append(b, x.tag...)
		}
	}
	return append(b, r.Type...)
}
