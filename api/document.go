package api

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"io"
	"net/http"
	"strconv"
	"sync"
	"unicode/utf8"

	"github.com/dunlindb/dunlin/api/web"
)

// document is JSON whose values are encoded only while they are sent. The JSON of a value may have six times its bytes, and a slow
// client would keep all of that in memory.
type document struct {
	outline []byte       // the JSON, with emptyValue in the place of each value
	values  []*valueJSON // in the order of their places
}

// emptyValue cannot occur within a string, where JSON escapes all quotes.
var emptyValue = []byte(`"value":""`)

// valued is a type whose JSON has values.
type valued interface {
	// appendValues appends the values in the order in which the JSON has them.
	appendValues([]*valueJSON) []*valueJSON
}

func documentOf(v valued) document { return document{web.JSONLine(v), v.appendValues(nil)} }

// writeTo leaves errors to out, which remembers the first one.
func (d document) writeTo(out *bufio.Writer) {
	rest := d.outline
	for _, v := range d.values {
		end := bytes.Index(rest, emptyValue) + len(emptyValue) - 1
		if _, err := out.Write(rest[:end]); err != nil {
			return
		}
		if rest = rest[end:]; v.Encoding == "base64" {
			enc := base64.NewEncoder(base64.StdEncoding, out)
			_, _ = enc.Write(v.raw)
			_ = enc.Close()
		} else {
			writeEscaped(out, v.raw)
		}
	}
	_, _ = out.Write(rest)
}

// send answers with the document.
func (d document) send(w http.ResponseWriter, status int) {
	length := len(d.outline)
	for _, v := range d.values {
		if v.Encoding == "base64" {
			length += base64.StdEncoding.EncodedLen(len(v.raw))
		} else {
			length += lengthOf(func(out *bufio.Writer) { writeEscaped(out, v.raw) })
		}
	}
	sendWritten(w, status, length, d.writeTo)
}

// escapes has the JSON of each ASCII character that a string cannot hold as it is.
var escapes = func() (table [256]string) {
	for c := range utf8.RuneSelf {
		if quoted := web.EncodeJSON(string(rune(c))); len(quoted) > len(`"c"`) {
			table[c] = string(quoted[1 : len(quoted)-1])
		}
	}
	return table
}()

// writeEscaped writes UTF-8 as encoding/json does between the quotes of a string.
func writeEscaped(out *bufio.Writer, text []byte) {
	done := 0
	for i, c := range text {
		escape, size := escapes[c], 1
		if c == "\u2028"[0] {
			switch r, n := utf8.DecodeRune(text[i:]); r {
			case '\u2028':
				escape, size = `\u2028`, n
			case '\u2029':
				escape, size = `\u2029`, n
			}
		}
		if escape == "" {
			continue
		}
		if done < i {
			_, _ = out.Write(text[done:i])
		}
		if _, err := out.WriteString(escape); err != nil {
			return
		}
		done = i + size
	}
	_, _ = out.Write(text[done:])
}

var buffers = sync.Pool{New: func() any { return bufio.NewWriterSize(nil, 32<<10) }}

// buffered calls write with a buffer in front of w.
func buffered(w io.Writer, write func(*bufio.Writer)) error {
	out := buffers.Get().(*bufio.Writer)
	out.Reset(w)
	write(out)
	err := out.Flush()
	out.Reset(nil)
	buffers.Put(out)
	return err
}

// sendWritten answers with a body of known length, which write produces.
func sendWritten(w http.ResponseWriter, status, length int, write func(*bufio.Writer)) {
	w.Header().Set("Content-Length", strconv.Itoa(length))
	w.WriteHeader(status)
	_ = buffered(w, write) // a client that has gone away needs no answer
}

// lengthOf returns how many bytes write produces.
func lengthOf(write func(*bufio.Writer)) int {
	var n byteCount
	must(buffered(&n, write))
	return int(n)
}

type byteCount int

func (n *byteCount) Write(b []byte) (int, error) {
	*n += byteCount(len(b))
	return len(b), nil
}
