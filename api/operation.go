package api

import (
	"bufio"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/internal/catalog/access"
	"github.com/dunlindb/dunlin/internal/limits/budget"
)

// operation is a line of a batch.
type operation struct {
	op          string
	bucket      string
	key         string // decoded
	value       *string
	encoding    string
	contentType string
	coding      string // Content-Encoding
	expires     *string
	context     string
	idempotency *string
	noneMatch   *string // If-None-Match

	add, remove, patch json.RawMessage // of a change; nil: not given

	params web.Query // since, min, max and keepttl, which take precedence over the parameters of the URL

	claim *budget.Claim // nil: operate makes one
	step  *step         // nil: the operation is no line of a batch
}

func (o operation) hasChange() bool { return o.add != nil || o.remove != nil || o.patch != nil }

// operationFields are the names that a line may have.
var operationFields = [...]string{
	"add", "bucket", "content_encoding", "content_type", "context", "encoding", "expires", "idempotency_key", "if_none_match",
	"keepttl", "key", "key_encoding", "max", "min", "op", "patch", "remove", "since", "value",
}

// parseOperation reads a line and checks what is the same for all operations.
func parseOperation(line []byte) (o operation, p *web.Problem) {
	// The JSON decoder replaces what is no text; a store must not.
	if !utf8.Valid(line) {
		return o, web.BadRequest("the line is not UTF-8; use the encoding base64 for other bytes")
	}
	if loneSurrogate(line) {
		return o, web.BadRequest(`the line escapes half a character (a lone surrogate); use the encoding base64 for other than text`)
	}
	var key, keyEncoding, coding string
	var seen [len(operationFields)]bool
	p = web.ParseObject("the line", line, func(name string, value json.RawMessage) *web.Problem {
		i := slices.Index(operationFields[:], name)
		switch {
		case i < 0:
			return web.BadParameter(web.Shorten(name), fmt.Sprintf("unknown field %q of an operation; there are %s", web.Shorten(name),
				strings.Join(operationFields[:], ", ")))
		case seen[i]:
			return web.BadParameter(name, "field "+name+" is given twice")
		}
		seen[i] = true
		if string(value) == "null" || o.setJSON(name, value) {
			return nil
		}
		s, ok := web.ParseString(value)
		if !ok {
			return web.BadParameter(name, name+` is not a string; write it in quotes, and JSON as text: "{\"a\":1}"`)
		}
		switch name {
		case "key":
			key = s
		case "key_encoding":
			keyEncoding = s
		case "content_encoding":
			coding = s
		default:
			o.set(name, s)
		}
		return nil
	})
	if p != nil {
		if p.Parameter == "" {
			p.Detail += `; a batch has an operation a line, such as {"op":"get","bucket":"demo","key":"one"}, and curl keeps the lines ` +
				"with --data-binary, not with -d"
		}
		return o, p
	}
	if o.coding, p = parseCodings(coding); p != nil {
		return o, p.About("content_encoding")
	}
	return o, o.check(key, keyEncoding)
}

// setJSON stores a field that may be any JSON, and reports whether name is such a field.
func (o *operation) setJSON(name string, value json.RawMessage) bool {
	switch name {
	case "add":
		o.add = value
	case "remove":
		o.remove = value
	case "patch":
		o.patch = value
	case "since", "min", "max", "keepttl": // a number or a boolean, or its text
		s, quoted := web.ParseString(value)
		if !quoted {
			s = string(value)
		}
		o.params = append(o.params, web.Parameter{Name: name, Value: s})
	default:
		return false
	}
	return true
}

// set stores a field that needs no decoding.
func (o *operation) set(name, s string) {
	switch name {
	case "op":
		o.op = s
	case "bucket":
		o.bucket = s
	case "value":
		o.value = new(s)
	case "encoding":
		o.encoding = s
	case "content_type":
		o.contentType = s
	case "expires":
		o.expires = new(s)
	case "context":
		o.context = s
	case "idempotency_key":
		o.idempotency = new(s)
	case "if_none_match":
		o.noneMatch = new(s)
	}
}

// needs returns the right to the bucket that the operation needs.
func (o operation) needs() access.Right {
	if o.op == "get" {
		return access.Read
	}
	return access.Write
}

func (o *operation) check(key, keyEncoding string) *web.Problem {
	switch o.op {
	case "put", "get", "delete":
		if o.hasChange() {
			return web.BadParameter("op", "a "+o.op+` has no add, remove or patch; use "op":"change"`)
		}
	case "change":
	default:
		return web.BadParameter("op", fmt.Sprintf("op=%q; use put, get, change or delete", web.Shorten(o.op)))
	}
	if o.noneMatch != nil && (o.op != "put" || *o.noneMatch != "*") {
		return web.BadParameter("if_none_match", `the only condition of a line is "if_none_match":"*" in a put; send others as single requests`)
	}
	if p := web.CheckBucket(o.bucket); p != nil {
		return p
	}
	b, p := decodeText("key", key, keyEncoding)
	if p != nil {
		return p
	}
	o.key = string(b)
	return checkKey(o.key)
}

// loneSurrogate reports whether a JSON text has an escape \uXXXX of half a character without the other half.
func loneSurrogate(line []byte) bool {
	for i := 0; i+1 < len(line); i++ {
		if line[i] != '\\' {
			continue
		}
		i++ // of an escaped backslash, what follows is no escape
		if line[i] != 'u' {
			continue
		}
		r := escaped(line[i-1:])
		if !utf16.IsSurrogate(r) {
			continue
		}
		if utf16.DecodeRune(r, escaped(line[min(i+5, len(line)):])) == utf8.RuneError {
			return true
		}
		i += 10
	}
	return false
}

// escaped reads the escape that b begins with; 0 when it does not.
func escaped(b []byte) rune {
	if len(b) < 6 || b[0] != '\\' || b[1] != 'u' {
		return 0
	}
	n, err := strconv.ParseUint(string(b[2:6]), 16, 16)
	if err != nil {
		return 0
	}
	return rune(n)
}

// decodeText reads bytes as JSON holds them.
func decodeText(name, s, encoding string) ([]byte, *web.Problem) {
	switch encoding {
	case "", "utf-8":
		return []byte(s), nil
	case "base64":
		b, err := base64.StdEncoding.DecodeString(s)
		if err != nil {
			return nil, web.BadParameter(name, name+" is no base64: "+err.Error())
		}
		return b, nil
	}
	return nil, web.BadParameter("encoding", fmt.Sprintf("encoding=%q; use utf-8 or base64", web.Shorten(encoding)))
}

// lineTooLong says that a line was skipped.
type lineTooLong struct{ limit int }

// Error gives the limit.
func (e *lineTooLong) Error() string {
	return fmt.Sprintf("a line may have up to %d bytes here", e.limit)
}

// timedBody is a body of which each line must come within a time. No deadline stands while nobody reads: it would end
// the watch for a client that goes away, and with it the work.
type timedBody struct {
	body  io.Reader
	rc    *http.ResponseController
	most  time.Duration
	by    time.Time
	ended bool
}

func (b *timedBody) next() { b.by = time.Now().Add(b.most) }

// extend gives the line back the time that the node has spent since.
func (b *timedBody) extend(since time.Time) { b.by = b.by.Add(time.Since(since)) }

// Read reads until the present line's deadline.
func (b *timedBody) Read(p []byte) (int, error) {
	_ = b.rc.SetReadDeadline(b.by) // not every connection can
	n, err := b.body.Read(p)
	if err == nil || errors.Is(err, io.EOF) {
		_ = b.rc.SetReadDeadline(time.Time{})
	}
	b.ended = b.ended || err != nil
	return n, err
}

// leave bounds how long net/http waits for what was not read.
func (b *timedBody) leave() {
	if !b.ended {
		_ = b.rc.SetReadDeadline(time.Now().Add(b.most))
	}
}

// lines reads the lines of a body, each of at most limit bytes.
type lines struct {
	body  *bufio.Reader
	limit int
	next  func() // called before each
	// reserve is called for each part of a line that fills the buffer, with the length so far. If it fails, the line is skipped.
	reserve func(length int, part []byte) error
	ended   bool
	// stopped ends the lines early. The end of the request's context does not: a client that has sent everything and
	// closes its sending side ends it too.
	stopped atomic.Bool
}

// read returns the next line, in memory of its own; *lineTooLong or the error of reserve for one that was skipped; io.EOF at the end.
func (l *lines) read() ([]byte, error) {
	if l.ended || l.stopped.Load() {
		return nil, io.EOF
	}
	l.next()
	var line []byte
	var skipped error
	for {
		part, err := l.body.ReadSlice('\n')
		if len(line)+len(part) > l.limit {
			skipped, line = &lineTooLong{l.limit}, nil
		}
		if skipped == nil && errors.Is(err, bufio.ErrBufferFull) {
			if skipped = l.reserve(len(line)+len(part), part); skipped != nil {
				line = nil
			}
		}
		if skipped == nil {
			line = append(line, part...)
		}
		switch {
		case errors.Is(err, bufio.ErrBufferFull):
			continue
		case errors.Is(err, io.EOF):
			l.ended = true
			if len(line) == 0 && skipped == nil {
				return nil, io.EOF
			}
		case err != nil:
			l.ended = true
			return nil, err
		}
		return line, skipped
	}
}
