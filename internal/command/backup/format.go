package backup

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/klauspost/compress/zstd"

	"github.com/dunlindb/dunlin/internal/command/bulk"
)

// The format is released: this package must read it for ever.
//
// A part is the marker, the length of a zstd frame as four bytes, little-endian, and the frame. Marker and length form
// a skippable frame, so zstd unpacks a whole backup. The frame holds lines of JSON, of which the last is a trailer. The
// first part has the Catalogue. Each further part has objects of one bucket, in the order of their keys. The last part
// has only its trailer.
//
// The last trailer of an incomplete backup has "incomplete" in place of "last". A program that does not know that field takes
// the backup for one that is cut off. So it never counts the backup as whole, and restores it with --damaged skip.
//
// Release 0.3 neither writes nor reads the fields previous and catalogue of a trailer.
const (
	format = 1
	marker = "\x5d\x2a\x4d\x18\x0c\x00\x00\x00dunlin\xff\x00"

	partBytes = 4 << 20  // lines after which a part is ended
	maxPart   = 64 << 20 // bytes of a part, packed or unpacked
)

// Totals count the keys and the bytes of the values.
type Totals struct {
	Keys  int64 `json:"keys"`
	Bytes int64 `json:"bytes"`
}

// trailer is the last line of a part. The checksum of the frame covers it.
type trailer struct {
	Part   int    `json:"part"`   // from 1
	Backup string `json:"backup"` // random, and the same in all parts
	Bucket string `json:"bucket,omitempty"`
	After  []byte `json:"after,omitempty"` // the last key of the part
	Total  Totals `json:"total"`           // of this part and all before it
	SHA256 string `json:"sha256"`          // of the lines before the trailer
	Last   bool   `json:"last,omitempty"`

	// Previous is the SHA256 of the part before. It exposes parts that two jobs wrote after the same beginning.
	Previous string `json:"previous,omitempty"`
	// Catalogue stands in for a lost first part. The last part repeats all of it. The others have their bucket, and no users.
	Catalogue *Catalogue `json:"catalogue,omitempty"`

	// Shortfall is what the backup has left out so far.
	Shortfall Shortfall `json:"shortfall,omitzero"`
	// Incomplete is the stored form of Last if there is a Shortfall. Only pack and partReader use it.
	Incomplete bool `json:"incomplete,omitempty"`
}

// object is the line of a key.
type object struct {
	Bucket      string  `json:"bucket"`
	Key         string  `json:"key"`
	KeyEncoding string  `json:"key_encoding,omitempty"`
	Values      []value `json:"values"` // the newest is last
}

type value struct {
	Value           string    `json:"value"`
	Encoding        string    `json:"encoding,omitempty"`
	ContentType     string    `json:"content_type"`
	ContentEncoding string    `json:"content_encoding,omitempty"`
	Expires         time.Time `json:"expires,omitzero"`
}

func encode(b []byte) (text, encoding string) {
	control := func(c byte) bool { return c < ' ' && c != '\n' && c != '\r' && c != '\t' } // six bytes in JSON
	if utf8.Valid(b) && !slices.ContainsFunc(b, control) {
		return string(b), ""
	}
	return base64.StdEncoding.EncodeToString(b), "base64"
}

func decode(text, encoding string) ([]byte, error) {
	switch encoding {
	case "":
		return []byte(text), nil
	case "base64":
		return base64.StdEncoding.DecodeString(text)
	}
	return nil, fmt.Errorf("unknown encoding %.20q", encoding)
}

func objectOf(r bulk.Record) object {
	o := object{Bucket: r.Bucket}
	o.Key, o.KeyEncoding = encode([]byte(r.Key))
	for _, v := range r.Values {
		text, encoding := encode(v.Bytes)
		o.Values = append(o.Values, value{text, encoding, v.ContentType, v.ContentEncoding, v.Expires.UTC()})
	}
	return o
}

// parseObject is the inverse of objectOf.
func parseObject(line []byte) (r bulk.Record, err error) {
	var o object
	if err := json.Unmarshal(line, &o); err != nil {
		return r, err
	}
	key, err := decode(o.Key, o.KeyEncoding)
	if err != nil {
		return r, err
	}
	r.Bucket, r.Key = o.Bucket, string(key)
	for _, v := range o.Values {
		b, err := decode(v.Value, v.Encoding)
		if err != nil {
			return r, err
		}
		r.Values = append(r.Values, bulk.Value{Bytes: b, ContentType: v.ContentType, ContentEncoding: v.ContentEncoding, Expires: v.Expires})
	}
	return r, nil
}

func appendLine(lines *bytes.Buffer, v any) error {
	enc := json.NewEncoder(lines)
	enc.SetEscapeHTML(false)
	return enc.Encode(v)
}

func checksum(lines []byte) string {
	sum := sha256.Sum256(lines)
	return hex.EncodeToString(sum[:])
}

func newPacker() (*zstd.Encoder, error) {
	return zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(zstd.SpeedFastest),
		zstd.WithAllLitEntropyCompression(true)) // base64 and hex have no repetitions, and still shrink
}

// packNext completes t as the trailer of the part that follows info.last, and packs that part.
func (info *Info) packNext(packer *zstd.Encoder, lines *bytes.Buffer, t *trailer) ([]byte, error) {
	t.Previous, t.Catalogue = info.last.SHA256, nil
	if cat := info.Catalogue; t.Part > 1 {
		if !t.Last {
			cat.Chosen, cat.Buckets, cat.Users = nil, nil, nil
			if i := info.indexOf(t.Bucket); i >= 0 {
				cat.Buckets = info.Buckets[i : i+1]
			}
		}
		t.Catalogue = &cat
	}
	return pack(packer, lines, t)
}

// indexOf returns the position of a bucket in the catalogue, or -1.
func (info *Info) indexOf(bucket string) int {
	return slices.IndexFunc(info.Buckets, func(b Bucket) bool { return b.Name == bucket })
}

// pack sets the checksum of the trailer, appends the trailer to the lines, and returns them as a part.
func pack(packer *zstd.Encoder, lines *bytes.Buffer, t *trailer) ([]byte, error) {
	t.SHA256 = checksum(lines.Bytes())
	stored := *t
	if t.Last && !t.Shortfall.IsZero() {
		stored.Last, stored.Incomplete = false, true
	}
	if err := appendLine(lines, stored); err != nil {
		return nil, err
	}
	part := make([]byte, len(marker)+4, len(marker)+4+lines.Len()) // a growing slice would cost as much as the packing
	copy(part, marker)
	part = packer.EncodeAll(lines.Bytes(), part)
	if max(lines.Len(), len(part)) > maxPart {
		return nil, fmt.Errorf("part %d, which ends with the key %q of bucket %q, has more than %d bytes", t.Part, t.After, t.Bucket, maxPart)
	}
	binary.LittleEndian.PutUint32(part[len(marker):], uint32(len(part)-len(marker)-4))
	return part, nil
}
