package bulk

import (
	"bufio"
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"io"
	"iter"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/dunlindb/dunlin/client"
)

// Siblings says what an export does with a key that has several values.
type Siblings string

// The choices for siblings.
const (
	RefuseSiblings Siblings = "refuse" // leave the key out and report it
	NewestSibling  Siblings = "newest"
	AllSiblings    Siblings = "all" // in CSV, a row each
)

// ExportOptions describe an export.
type ExportOptions struct {
	CSV           bool // otherwise NDJSON
	ByteOrderMark bool // some spreadsheets need one to recognise UTF-8
	Prefix        string
	R             string        // as in client.List; empty: the bucket's, and a majority if one answers
	Timeout       time.Duration // a node's time limit for one page; 0: its default
	Siblings      Siblings

	Written func(key string)  // called for each key that is written
	LeftOut func(key string)  // called for each key that is left out for its siblings
	Note    func(text string) // called if the export goes on with fewer replicas than a majority
}

// Export writes the keys of a bucket to out, in byte order and in a form that an Import reads back byte for byte. It is
// no snapshot: a key that changes meanwhile is written as the listing found it.
func Export(ctx context.Context, c *client.Client, bucket string, out io.Writer, opt ExportOptions) error {
	text := bufio.NewWriterSize(out, 64<<10) // keeps its first error
	if opt.ByteOrderMark {
		text.WriteString(byteOrderMark)
	}
	write := writeJSON
	if opt.CSV {
		text.WriteString(csvHeader)
		write = writeRows
	}
	for e, err := range exported(ctx, c, bucket, opt) {
		if err != nil {
			return err
		}
		values := LiveValues(e)
		switch {
		case len(values) == 0:
			continue
		case len(values) == 1 || opt.Siblings == AllSiblings:
		case opt.Siblings == NewestSibling:
			values = values[len(values)-1:]
		default:
			opt.LeftOut(e.Key)
			continue
		}
		if err := write(text, []byte(e.Key), values); err != nil {
			return err
		}
		opt.Written(e.Key)
	}
	return text.Flush()
}

// exported lists the keys of an export with their values.
func exported(ctx context.Context, c *client.Client, bucket string, opt ExportOptions) iter.Seq2[client.Entry, error] {
	list := client.List{Prefix: opt.Prefix, R: opt.R, Values: true, Timeout: opt.Timeout}
	return func(yield func(client.Entry, error) bool) {
		if opt.R == "" {
			kind, err := askKind(ctx, c, bucket, nil)
			if err != nil {
				yield(client.Entry{}, err)
				return
			}
			if kind.readsFew {
				list.R = kind.majority
			}
		}
		for e, err := range c.Bucket(bucket).All(ctx, list) {
			if p, ok := errors.AsType[*client.Problem](err); ok && lacksQuorum(p) && list.R != opt.R {
				opt.Note(fewReplicas(bucket))
				list.R = ""
				c.Bucket(bucket).All(ctx, list)(yield)
				return
			}
			if list.After = e.Key; !yield(e, err) {
				return
			}
		}
	}
}

// LiveValues returns the values of a listed key, with the newest last.
func LiveValues(e client.Entry) (values []Value) {
	if len(e.Siblings) == 0 {
		return []Value{{Bytes: e.Value, ContentType: e.ContentType, ContentEncoding: e.ContentEncoding, Expires: e.Expires}}
	}
	slices.SortStableFunc(e.Siblings, func(x, y client.Sibling) int { return x.Modified.Compare(y.Modified) })
	for _, s := range e.Siblings {
		if !s.Deleted {
			values = append(values, Value{Bytes: s.Value, ContentType: s.ContentType, ContentEncoding: s.ContentEncoding, Expires: s.Expires})
		}
	}
	return values
}

// maxText is the longest text that stays within maxLine if each of its bytes is escaped.
const maxText = maxLine/2 - 256<<10

// isText reports whether b is readable as a JSON string, and at most twice as long then.
func isText(b []byte) bool {
	control := func(c byte) bool { return c < ' ' && c != '\n' && c != '\r' && c != '\t' }
	return len(b) <= maxText && utf8.Valid(b) && !slices.ContainsFunc(b, control)
}

func encode(b []byte, asBase64 bool) (text []byte, encoding string) {
	if asBase64 {
		return base64.StdEncoding.AppendEncode(nil, b), "base64"
	}
	return b, ""
}

func instant(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format(time.RFC3339Nano)
}

type valueJSON struct {
	Value           string  `json:"value"`
	Encoding        string  `json:"encoding,omitempty"`
	ContentType     string  `json:"content_type"`
	ContentEncoding string  `json:"content_encoding,omitempty"`
	Expires         *string `json:"expires"` // null keeps an import from applying the bucket's ttl
}

// writeJSON writes a key as one line. Siblings that may be too long for one get a line each.
func writeJSON(out *bufio.Writer, key []byte, values []Value) error {
	perLine := len(values)
	if ValueBytes(values) > maxText {
		perLine = 1
	}
	enc := json.NewEncoder(out)
	enc.SetEscapeHTML(false)
	for part := range slices.Chunk(values, perLine) {
		var line struct {
			Key      string `json:"key"`
			Encoding string `json:"key_encoding,omitempty"`
			*valueJSON
			Siblings []valueJSON `json:"siblings,omitempty"`
		}
		text, encoding := encode(key, !isText(key))
		line.Key, line.Encoding = string(text), encoding
		for _, v := range part {
			text, encoding := encode(v.Bytes, !isText(v.Bytes))
			value := valueJSON{string(text), encoding, v.ContentType, v.ContentEncoding, nil}
			if !v.Expires.IsZero() {
				value.Expires = new(instant(v.Expires))
			}
			line.Siblings = append(line.Siblings, value)
		}
		if len(part) == 1 {
			line.valueJSON, line.Siblings = &line.Siblings[0], nil
		}
		if err := enc.Encode(line); err != nil {
			return err
		}
	}
	return nil
}

const csvHeader = "key,value,encoding,content_type,content_encoding,expires,key_encoding\n"

// writeRows writes a row of CSV for each value.
func writeRows(out *bufio.Writer, key []byte, values []Value) error {
	key, keyEncoding := encodeCell(key)
	for _, v := range values {
		value, encoding := encodeCell(v.Bytes)
		row := out.AvailableBuffer()
		for _, text := range [][]byte{
			key, value, []byte(encoding), guard([]byte(v.ContentType)), guard([]byte(v.ContentEncoding)), []byte(instant(v.Expires)), []byte(keyEncoding),
		} {
			row = append(appendCell(row, text), ',')
		}
		row[len(row)-1] = '\n'
		if _, err := out.Write(row); err != nil {
			return err
		}
	}
	return nil
}

// encodeCell uses base64 for formulas, too, and for carriage returns, which many readers of CSV drop.
func encodeCell(b []byte) (text []byte, encoding string) {
	if text, encoding = encode(b, !isText(b) || holdsFormula(b) || bytes.IndexByte(b, '\r') >= 0); encoding != "" {
		text = guard(text)
	}
	return text, encoding
}

func appendCell(row, text []byte) []byte {
	if !bytes.ContainsAny(text, "\",;\t\n") && len(bytes.TrimSpace(text)) == len(text) {
		return append(row, text...)
	}
	return append(append(append(row, '"'), bytes.ReplaceAll(text, []byte(`"`), []byte(`""`))...), '"')
}
