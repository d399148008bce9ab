package wire

import (
	"bytes"
	"errors"
	"math"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/dunlindb/dunlin/internal/proof/property"
)

type named uint16

// textual has a text form, which must not be what is sent.
type textual [2]byte

func (t textual) MarshalText() ([]byte, error)     { return []byte("text"), nil }
func (t *textual) UnmarshalText(text []byte) error { return errors.New("text") }

// sample has a field of every type that formats use.
type sample struct {
	Number  uint64
	Small   named
	Signed  int
	Flag    bool
	Text    string
	Bytes   []byte
	Fixed   textual
	Names   []string
	IDs     [][2]byte
	Message []Message
	Pair    pair
}

// pair is empty if it is zero.
type pair struct {
	Number uint64
	ID     [2]byte
}

func (s *sample) fields() []any {
	return []any{1, &s.Number, &s.Small, Max(100, &s.Signed), &s.Flag, &s.Text, Max(300, &s.Bytes), &s.Fixed, &s.Names, Max(3, &s.IDs), &s.Message, &s.Pair}
}

func drawn(t *rapid.T) (s sample) {
	s.Number = rapid.SampledFrom([]uint64{0, 127, 128, 255, 256, math.MaxUint16 + 1, math.MaxUint64}).Draw(t, "number")
	s.Small = named(rapid.Uint16().Draw(t, "small"))
	s.Signed = rapid.IntRange(0, 100).Draw(t, "signed")
	s.Flag = rapid.Bool().Draw(t, "flag")
	s.Text = rapid.SampledFrom([]string{"", "häuser", string(make([]byte, 255))}).Draw(t, "text")
	s.Bytes = rapid.SampledFrom([][]byte{nil, {0}, make([]byte, 300)}).Draw(t, "bytes")
	s.Fixed = textual{1, byte(s.Small)}
	s.Names = rapid.SampledFrom([][]string{nil, {""}, {"a", "b"}}).Draw(t, "names")
	s.IDs = rapid.SampledFrom([][][2]byte{nil, {{}, {1, 2}}}).Draw(t, "ids")
	s.Message = rapid.SampledFrom([][]Message{nil, {Marshal(1, &s.Text), {5}}, {Marshal(new(make([]uint64, 300)), new(string(make([]byte, 300))))}}).Draw(t, "messages")
	s.Pair = rapid.SampledFrom([]pair{{}, {300, [2]byte{1}}}).Draw(t, "pair")
	return s
}

// Marshal writes what Encoder writes, and Unmarshal reads it.
func TestMarshalIsTheSameFormat(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		s := drawn(t)
		e := NewEncoder()
		defer e.Free()
		e.Array(12)
		e.Uint(1)
		e.Uint(s.Number)
		e.Uint(uint64(s.Small))
		e.Int(int64(s.Signed))
		e.Bool(s.Flag)
		e.String(s.Text)
		e.Raw(s.Bytes)
		e.Raw(s.Fixed[:])
		e.Array(len(s.Names))
		for _, name := range s.Names {
			e.String(name)
		}
		e.Array(len(s.IDs))
		for _, id := range s.IDs {
			e.Raw(id[:])
		}
		e.Array(len(s.Message))
		for _, m := range s.Message {
			e.b = append(e.b, m...)
		}
		if s.Pair == (pair{}) {
			e.Array(0)
		} else {
			e.Array(2)
			e.Uint(s.Pair.Number)
			e.Raw(s.Pair.ID[:])
		}
		if got := Marshal(s.fields()...); !bytes.Equal(got, e.Bytes()) {
			t.Fatalf("%x, want %x", got, e.Bytes())
		}
		in := e.Copy()
		var got sample
		err := Unmarshal(in, got.fields()...)
		clear(in) // buffers are used again
		if diff := cmp.Diff(s, got); err != nil || diff != "" {
			t.Fatalf("%v\n%s", err, diff)
		}
	})
}

func TestUnmarshalRefuses(t *testing.T) {
	var number uint64
	var small named
	var signed int
	var flag bool
	var text string
	var fixed textual
	var numbers []uint64
	for name, c := range map[string]struct {
		in    []byte
		field any
	}{
		"nothing":              {nil, &number},
		"a map as a struct":    {[]byte{0x92, 1, 0x81, 0xa6, 'N', 'u', 'm', 'b', 'e', 'r', 1}, new(pair)},
		"a struct cut short":   {[]byte{0x92, 1, 0x91, 1}, new(pair)},
		"zero that is written": {[]byte{0x92, 1, 0x92, 0, 0xc4, 2, 0, 0}, new(pair)},
		"nil as a number":      {[]byte{0x92, 1, 0xc0}, &number},
		"nil as a flag":        {[]byte{0x92, 1, 0xc0}, &flag},
		"nil as text":          {[]byte{0x92, 1, 0xc0}, &text},
		"nil as a list":        {[]byte{0x92, 1, 0xc0}, &numbers},
		"a negative number":    {[]byte{0x92, 1, 0xff}, &number},
		"a negative int":       {[]byte{0x92, 1, 0xd0, 0xff}, &signed},
		"a number too large":   {[]byte{0x92, 1, 0xce, 0, 1, 0, 1}, &small},
		"a number above int":   {[]byte{0x92, 1, 0xcf, 0xff, 0, 0, 0, 0, 0, 0, 0}, &signed},
		"a number above Max":   {[]byte{0x92, 1, 9}, Max(8, &number)},
		"a fraction":           {[]byte{0x92, 1, 0xca, 0, 0, 0, 0}, &number},
		"a map":                {[]byte{0x92, 1, 0x80}, &numbers},
		"short bytes":          {[]byte{0x92, 1, 0xc4, 1, 7}, &fixed},
		"long bytes":           {[]byte{0x92, 1, 0xc4, 3, 7, 7, 7}, &fixed},
		"text above Max":       {[]byte{0x92, 1, 0xa2, 'a', 'b'}, Max(1, &text)},
		"a list above Max":     {[]byte{0x92, 1, 0x92, 1, 1}, Max(1, &numbers)},
		"a list too long":      {Marshal(1, new(make([]uint64, defaultMax+1))), &numbers},
		"a list of text":       {[]byte{0x92, 1, 0x91, 0xa0}, &numbers},
		"another version":      {[]byte{0x92, 2, 1}, &number},
		"text as a version":    {[]byte{0x92, 0xa0, 1}, &number},
		"one more field":       {[]byte{0x93, 1, 1, 1}, &number},
		"one more byte":        {[]byte{0x92, 1, 1, 1}, &number},
		"a field less":         {[]byte{0x91, 1}, &number},
		"an end in the middle": {[]byte{0x92, 1, 0xcd, 1}, &number},
		"a huge list":          {[]byte{0x92, 1, 0xdd, 0xff, 0xff, 0xff, 0xff}, Max(math.MaxInt, &numbers)},
		"huge text":            {[]byte{0x92, 1, 0xdb, 0xff, 0xff, 0xff, 0xff}, Max(math.MaxInt, &text)},
		"lists in lists":       {slices.Concat([]byte{0x92, 1}, bytes.Repeat([]byte{0x91}, 1<<20), []byte{0x90}), new([]Message)},
	} {
		if err := Unmarshal(c.in, 1, c.field); !errors.Is(err, ErrMalformed) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// Nodes of two releases read each other's messages during an upgrade.
func TestFormats(t *testing.T) {
	for name, c := range map[string]struct {
		in   []byte
		a, b int // 0, 0: refused
	}{
		"this one":                     {[]byte{0x93, 3, 7, 8}, 7, 8},
		"an earlier one":               {[]byte{0x92, 2, 7}, 7, 0},
		"a later one":                  {[]byte{0x94, 4, 7, 8, 0xc0}, 7, 8},
		"a later one with no more":     {[]byte{0x93, 4, 7, 8}, 7, 8},
		"a later one with less":        {[]byte{0x92, 4, 7}, 0, 0},
		"one that is too old":          {[]byte{0x92, 1, 7}, 0, 0},
		"an earlier one with a field":  {[]byte{0x93, 2, 7, 8}, 0, 0},
		"an earlier one with bytes":    {[]byte{0x92, 2, 7, 8}, 0, 0},
		"this one with a field":        {[]byte{0x94, 3, 7, 8, 9}, 0, 0},
		"this one with bytes":          {[]byte{0x93, 3, 7, 8, 9}, 0, 0},
		"this one without a field":     {[]byte{0x92, 3, 7}, 0, 0},
		"a later one with other types": {[]byte{0x94, 4, 7, 0xc0, 9}, 0, 0},
		"a negative one":               {[]byte{0x93, 0xff, 7, 8}, 0, 0},
		"no array":                     {[]byte{3}, 0, 0},
		"nothing":                      {nil, 0, 0},
	} {
		var a, b int
		err := UnmarshalFormats(c.in, []any{3, &a, &b}, 2)
		if refused := c.a == 0; refused != errors.Is(err, ErrMalformed) || !refused && (err != nil || a != c.a || b != c.b) {
			t.Errorf("%s: %d, %d, %v", name, a, b, err)
		}
	}
}

// Whatever is read can be written and read again.
func FuzzUnmarshal(f *testing.F) {
	f.Add(Marshal(new(sample).fields()...))
	full := sample{1 << 40, 300, 7, true, "text", []byte{1}, textual{1, 2}, []string{"a"}, [][2]byte{{1}}, []Message{{0x91, 5}}, pair{1, [2]byte{2}}}
	f.Add(Marshal(full.fields()...))
	f.Fuzz(func(t *testing.T, in []byte) {
		var s sample
		err := Unmarshal(in, s.fields()...)
		if err != nil && !errors.Is(err, ErrMalformed) {
			t.Fatal(err)
		}
		var again sample
		if err == nil && (Unmarshal(Marshal(s.fields()...), again.fields()...) != nil || !cmp.Equal(s, again)) {
			t.Fatalf("%+v became %+v", s, again)
		}
	})
}
