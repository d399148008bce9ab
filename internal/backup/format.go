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

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/bulk"
)

// The format is released: this package must read it for ever.
//
// A part is the marker, the length of a zstd frame as four bytes, little-endian, and the frame. Marker and length form
// a skippable frame, so zstd unpacks a whole backup. The frame holds lines of JSON, of which the last is a trailer. The
// first part has the Catalogue. Each further part has objects of one bucket, in the order of their keys. The last part
// has only its trailer.
const (
	format = 1
	marker = "\x5d\x2a\x4d\x18\x0c\x00\x00\x00dunlin\xff\x00"

	partBytes = 4 << 20  // lines after which a part is ended
	maxPart   = 64 << 20 // bytes of a part, packed or unpacked
)

// Catalogue says what a backup holds.
type Catalogue struct {
	Format  int           `json:"dunlin_backup"`
	Cluster string        `json:"cluster"`
	Region  string        `json:"region,omitempty"` // the region that was read, if the cluster has several and the backup did not hear all
	Begun   time.Time     `json:"begun"`
	Prefix  []byte        `json:"prefix,omitempty"`
	Chosen  []string      `json:"chosen,omitempty"` // the buckets that were asked for; none: all
	Buckets []Bucket      `json:"buckets"`          // sorted by name
	Users   []client.User `json:"users,omitempty"`
}

// Bucket is a bucket with the properties that differ from the defaults of its cluster.
type Bucket struct {
	Name       string            `json:"name"`
	Properties client.Properties `json:"properties"`
}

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

// pack appends the trailer to the lines, and returns them as a part.
func pack(packer *zstd.Encoder, lines *bytes.Buffer, t trailer) ([]byte, error) {
	t.SHA256 = checksum(lines.Bytes())
	if err := appendLine(lines, t); err != nil {
		return nil, err
	}
	part := packer.EncodeAll(lines.Bytes(), append([]byte(marker), 0, 0, 0, 0))
	if max(lines.Len(), len(part)) > maxPart {
		return nil, fmt.Errorf("part %d, which ends with the key %q of bucket %q, has more than %d bytes", t.Part, t.After, t.Bucket, maxPart)
	}
	binary.LittleEndian.PutUint32(part[len(marker):], uint32(len(part)-len(marker)-4))
	return part, nil
}
