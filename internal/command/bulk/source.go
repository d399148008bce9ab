package bulk

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"unicode/utf8"
)

// Source says how the records of an input are read. Errors name its fields by the flags of dunlin import.
type Source struct {
	Name       string // of the input, for messages
	KeyField   string // field or column that holds the key; dots name a nested field
	ValueField string // field or column that holds the value
	Records    string // field of a JSON object that holds the list of the records; empty: none

	KeyEncoding, Encoding string // of keys and values whose record names none

	Raw     bool   // the whole record is the value
	Charset string // of text that is not Unicode, such as windows-1252; empty: none
}

// source is a Source that is being read, by one goroutine at a time.
type source struct {
	Source
	notes []string        // not yet shown
	noted map[string]bool // topics that have a note
	// cased maps a column such as Expires to the describing field that it stands for.
	cased map[string]string
}

// note tells the user, once for each topic, of something in the input that is not stored as it stands.
func (s *source) note(topic, format string, args ...any) {
	if s.noted == nil {
		s.noted = map[string]bool{}
	}
	if !s.noted[topic] {
		s.noted[topic] = true
		s.notes = append(s.notes, fmt.Sprintf(format, args...))
	}
}

func (s *source) takeNotes() (notes []string) {
	notes, s.notes = s.notes, nil
	return notes
}

// recordReader yields the records of an input as JSON objects.
type recordReader interface {
	// next returns a record, or no text for a blank one, and how many bytes of the input it has used. After a badRecord
	// it can be called again.
	next() (text []byte, length int64, err error)
	// at returns the place of the record that next returned last.
	at() place
}

// place says where a record is in its input.
type place struct {
	unit   string // "line" or "record"
	number int64
}

func (p place) String() string { return fmt.Sprintf("%s %d", p.unit, p.number) }

// badRecord is a fault of one record. The records after it can be read.
type badRecord struct{ error }

func isBadRecord(err error) bool {
	_, bad := errors.AsType[badRecord](err)
	return bad
}

// InputError is a fault of the input that ends an import. Another run on the same input fails again.
type InputError struct{ error }

const (
	sniffed = 256 << 10 // most bytes that are used to recognise the format
	nearby  = 4 << 10   // bytes after the first line in which the header or the first record is expected
)

// open recognises the encoding and the format of in. If the first line decides that, open waits for no further input.
// Otherwise open waits for a fixed number of bytes, so that the timing of a pipe cannot change the result.
func (s *source) open(in io.Reader) (recordReader, error) {
	decoded, err := decodeText(in, s.Charset)
	if err != nil {
		return nil, err
	}
	text := bufio.NewReaderSize(decoded, sniffed)
	first, head := firstLine(text)
	lines := &lineReader{r: text, end: '\n'}
	if before, _, found := strings.Cut(first, "\r"); found && strings.Count(before, `"`)%2 == 0 {
		first, lines.end = before, '\r'
	}
	switch {
	case first == "":
		return lines, nil
	case s.Records != "":
		return newListReader(text, s.Records, s.Name)
	case first[0] == '[':
		return newJSONReader(text, true)
	case first[0] == '{':
		if !json.Valid([]byte(first)) {
			head, _ = text.Peek(sniffed)
		} else if s.missingField(head) != nil {
			head, _ = text.Peek(len(head) + nearby)
		}
		if err := s.missingField(head); err != nil {
			return nil, err
		}
		if isStream(first, head) {
			return newJSONReader(text, false)
		}
		return lines, nil
	}
	h, found := s.findHeader(wholeLines(head, lines.end), lines.end)
	if !found {
		head, _ = text.Peek(len(head) + nearby)
		h, found = s.findHeader(wholeLines(head, lines.end), lines.end)
	}
	if !found {
		head, _ = text.Peek(sniffed)
		if bytes.Contains(head, []byte{lines.end, '{'}) { // only the first line is no record
			return lines, nil
		}
		if h, found = s.findHeader(head, lines.end); !found {
			return nil, s.unknownFormat(first, head)
		}
	}
	return s.newTableReader(lines, h)
}

// isStream reports whether the first object of head ends elsewhere than the first line does.
func isStream(first string, head []byte) bool {
	if json.Valid([]byte(first)) {
		return false
	}
	err := json.NewDecoder(bytes.NewReader(head)).Decode(new(json.RawMessage))
	if errors.Is(err, io.ErrUnexpectedEOF) && len(head) == sniffed {
		return bytes.ContainsAny(bytes.TrimSpace(head), "\r\n")
	}
	return first == "{" || err == nil
}

func (s *source) unknownFormat(first string, head []byte) error {
	advice := "the first row must name the columns, and --key-field names another column"
	switch kind := http.DetectContentType(head); {
	case kind == "application/x-gzip":
		advice = "unpack it first (" + kind + ")"
	case !strings.HasPrefix(kind, "text/plain"):
		advice = "save it as CSV or JSON (" + kind + ")"
	case !utf8.ValidString(first):
		return fmt.Errorf("%s begins with %w", s.Name, notUTF8([]byte(first)))
	}
	return fmt.Errorf("%s holds neither JSON nor a table with a column %q: it begins with %q; %s", s.Name, s.KeyField, shorten(first), advice)
}

// missingField returns an error for a field that none of the first records has, since each record would be refused.
func (s *source) missingField(head []byte) error {
	cut := len(head) == sniffed && bytes.Count(head, []byte("}\n"))+bytes.Count(head, []byte("}\r")) == 0
	switch {
	case cut || bytes.Contains(head, []byte(`\u`)) || !utf8.Valid(head): // the name may come later, or be spelled otherwise
	case !hasField(head, s.KeyField) && !hasField(head, unwrapped(s.KeyField)):
		return fmt.Errorf("%s has no field %q; --key-field names another", s.Name, s.KeyField)
	case !s.Raw && !hasField(head, s.ValueField) && !bytes.Contains(head, []byte(`"siblings"`)):
		return fmt.Errorf("%s has no field %q; --value-field names another, --raw takes whole lines, and kv ls needs --values", s.Name, s.ValueField)
	}
	return nil
}

// firstLine returns the first line that is not blank, trimmed, and the input up to the end of that line. It consumes nothing.
func firstLine(r *bufio.Reader) (line string, head []byte) {
	for {
		_, err := r.Peek(r.Buffered() + 1)
		head, _ = r.Peek(r.Buffered())
		text, rest, ended := bytes.Cut(bytes.TrimLeft(head, " \t\r\n"), []byte("\n"))
		if ended || err != nil {
			return string(bytes.TrimSpace(text)), head[:len(head)-len(rest)]
		}
	}
}

// wholeLines returns head without an unfinished last line.
func wholeLines(head []byte, lineEnd byte) []byte {
	return head[:bytes.LastIndexByte(head, lineEnd)+1]
}

// shorten cuts a text for a message, between two characters.
func shorten[T string | []byte](text T) string {
	most := 40
	if len(text) <= most {
		return string(text)
	}
	for most > 37 && !utf8.RuneStart(text[most]) {
		most--
	}
	return string(text[:most]) + "…"
}
