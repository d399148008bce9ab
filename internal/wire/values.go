package wire

import (
	"bytes"
	"math"
	"reflect"

	"github.com/vmihailenco/msgpack/v5"
	"github.com/vmihailenco/msgpack/v5/msgpcode"
)

const (
	defaultMax = 255 // length of strings, bytes and lists without a bound of their own
	maxDepth   = 3   // lists in lists
)

// Message is an encoded value inside another one.
type Message = msgpack.RawMessage

// Marshal has the library encode fields as an array. A field is a pointer to a value, or an int: the format's version. A struct is
// an array, too, and an empty one if it is zero. Marshal panics if the library does not know a field's type.
func Marshal(fields ...any) []byte {
	e := NewEncoder()
	defer e.Free()
	e.Array(len(fields))
	for _, f := range fields {
		v, _ := unpack(f)
		e.value(v)
	}
	return e.Copy()
}

// Unmarshal reads what Marshal wrote of the same fields. Anything else is an error that wraps ErrMalformed. What it reads are
// copies.
func Unmarshal(b []byte, fields ...any) error {
	d := NewDecoder(b)
	d.ArrayOf(len(fields))
	d.values(fields)
	return d.Done()
}

// UnmarshalFormats is Unmarshal for messages between nodes of two releases. Later formats only append fields, so a later one is
// read as far as fields go. Earlier formats that are still read had so many fields, the oldest first.
func UnmarshalFormats(b []byte, fields []any, earlier ...int) error {
	d := NewDecoder(b)
	n, format := d.Array(64), int(min(d.Uint(), math.MaxInt32))
	newest, lengths := fields[0].(int), append(earlier, len(fields))
	switch age := newest - format; {
	case d.err != nil:
	case age < 0 && n >= len(fields):
		d.values(fields[1:])
		return d.err
	case age < 0, age >= len(lengths), n != lengths[len(earlier)-age]:
		d.fail("format %d with %d fields, this program knows %d with %d", format, n, newest, len(fields))
	default:
		d.values(fields[1:n])
	}
	return d.Done()
}

// Max bounds a field that Unmarshal reads: a number, or the length of a string, of bytes or of a list.
func Max[N int | int64](n N, field any) any { return bounded{int64(n), field} }

type bounded struct {
	max   int64
	field any
}

// unpack returns the value of a field, and its bound, 0 if it has none of its own.
func unpack(field any) (v reflect.Value, limit int64) {
	if b, ok := field.(bounded); ok {
		field, limit = b.field, b.max
	}
	v = reflect.Indirect(reflect.ValueOf(field))
	if v.Kind() == reflect.Array { // as bytes, although the type may have a text form, which the library prefers
		b := v.Bytes()
		v = reflect.ValueOf(&b).Elem()
	}
	return v, limit
}

// value has the library encode v.
func (e *Encoder) value(v reflect.Value) {
	switch {
	case v.Kind() == reflect.Slice && v.IsNil():
		v = reflect.MakeSlice(v.Type(), 0, 0) // the library has a code for nil, which no format here has
	case v.Kind() == reflect.Struct && v.IsZero():
		v = reflect.ValueOf([]int{}) // as the library reads an empty array
	}
	l := msgpack.GetEncoder()
	defer msgpack.PutEncoder(l)
	b := bytes.NewBuffer(e.b)
	l.Reset(b)
	l.UseCompactInts(true)
	l.UseArrayEncodedStructs(true)
	if err := l.EncodeValue(v); err != nil {
		panic(err)
	}
	e.b = b.Bytes()
}

// values has the library decode fields, once their lengths are known to be true.
func (d *Decoder) values(fields []any) {
	again := NewEncoder()
	defer again.Free()
	for _, f := range fields {
		v, limit := unpack(f)
		start := d.at
		if v.Type() == reflect.TypeFor[[]Message]() {
			d.messages(int(limit))
		} else {
			d.check(limit, maxDepth)
		}
		if d.err != nil {
			return
		}
		in := d.data[start:d.at]
		if !v.CanAddr() {
			if got := NewDecoder(in).Uint(); got != uint64(v.Int()) {
				d.fail("format %d, this program knows %d", got, v.Int())
			}
			continue
		}
		if err := msgpack.Unmarshal(in, v.Addr().Interface()); err != nil {
			d.fail("value at byte %d: %v", start, err)
			return
		}
		// The library takes nil for anything, reads negative numbers as large ones, and cuts what does not fit.
		v, _ = unpack(f) // an array has not grown with its bytes
		again.b = again.b[:0]
		if again.value(v); !bytes.Equal(again.b, in) {
			d.fail("value at byte %d is not as it is written", start)
		}
		if v.Kind() == reflect.Slice && v.Len() == 0 {
			v.SetZero()
		}
	}
}

// messages passes over a list of messages. What is in them is bounded by those who read them.
func (d *Decoder) messages(limit int) {
	if limit == 0 {
		limit = defaultMax
	}
	for n := d.Array(limit); n > 0 && d.err == nil; n-- {
		d.check(unbounded, maxDepth+1)
	}
}

const unbounded = -1 // but by the bytes that are left

// check passes over one value, so that the library is given only lengths that are true and lists that are not deep.
func (d *Decoder) check(limit int64, depth int) {
	length := int(min(limit, math.MaxInt))
	switch limit {
	case 0:
		length = defaultMax
	case unbounded:
		length = d.Left()
	}
	if d.err != nil || d.Left() == 0 {
		d.take("value", 1)
		return
	}
	switch c := d.data[d.at]; {
	case c == msgpcode.True, c == msgpcode.False:
		d.Bool()
	case c <= msgpcode.PosFixedNumHigh, msgpcode.Uint8 <= c && c <= msgpcode.Uint64:
		if n := d.Uint(); limit > 0 && n > uint64(limit) {
			d.fail("number %d, at most %d", n, limit)
		}
	case msgpcode.IsFixedArray(c), c == msgpcode.Array16, c == msgpcode.Array32:
		if depth == 0 {
			d.fail("lists in lists")
		}
		for n := d.Array(length); n > 0 && d.err == nil; n-- {
			d.check(min(limit, 0), depth-1)
		}
	default:
		d.Raw(length)
	}
}
