package bulk

import (
	"bufio"
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"
)

const (
	maxColumns = 16384 // as in common spreadsheets
	maxTitles  = 20    // rows above the header
)

// header says where the row with the names of the columns is.
type header struct {
	comma byte
	above int // rows before it
}

// findHeader looks for the first row of head that has the column of the key.
func (s *source) findHeader(head []byte, lineEnd byte) (h header, found bool) {
	h.above = maxTitles + 1
	for _, comma := range []byte(",;\t|") {
		rows := &rowReader{lines: &lineReader{r: bufio.NewReader(bytes.NewReader(head)), end: lineEnd}, comma: comma, maxCells: maxColumns}
		for above := 0; above < h.above; above++ {
			r, err := rows.next()
			if err != nil {
				break
			}
			if slices.Contains(s.columns(r), s.KeyField) {
				h, found = header{comma, above}, true
			}
		}
	}
	return h, found
}

// columns returns the names in a header. The names of the key and the value match in any case.
func (s *source) columns(r row) []string {
	names := make([]string, len(r.cells))
	for i, c := range r.cells {
		names[i] = strings.TrimSpace(strings.TrimPrefix(string(c.text), byteOrderMark))
	}
	for _, field := range []string{s.KeyField, s.ValueField} {
		i := slices.IndexFunc(names, func(name string) bool { return strings.EqualFold(name, field) })
		if i >= 0 && !slices.Contains(names, field) {
			names[i] = field
		}
	}
	return names
}

// casedColumns finds the columns that spell a describing field in another letter case.
func (s *source) casedColumns(names []string) map[string]string {
	cased := map[string]string{}
	for _, field := range []string{"key_encoding", "encoding", "content_type", "content_encoding", "expires"} {
		like := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !strings.EqualFold(name, field) })
		if len(like) == 1 && !slices.Contains([]string{field, s.KeyField, s.ValueField}, like[0]) {
			cased[like[0]] = field
		}
	}
	return cased
}

// tableReader turns the rows under a header into JSON objects whose fields are strings.
type tableReader struct {
	*source
	rows   *rowReader
	names  []string
	key    int   // index of the key's column
	padded bool  // the header has a blank after each separator, so blanks around cells are layout
	unread int64 // bytes before the first record
	line   int64
}

func (s *source) newTableReader(lines *lineReader, h header) (*tableReader, error) {
	t := &tableReader{source: s, rows: &rowReader{lines: lines, comma: h.comma, maxCells: maxColumns}}
	var r, title row // title is the fullest row above the header
	for range h.above + 1 {
		if r.filled > title.filled && !bytes.HasPrefix(r.cells[0].text, []byte("sep=")) { // a hint for spreadsheets
			title = r
		}
		var err error
		if r, err = t.rows.next(); err != nil {
			return nil, fmt.Errorf("reading the header of %s: %w", s.Name, err)
		}
		t.unread += r.length
	}
	if title.filled >= r.filled {
		return nil, fmt.Errorf("%s: line %d has the column %q, but line %d looks like a header or a record; remove the lines above the header, or give another --key-field",
			s.Name, r.line, s.KeyField, title.line)
	}
	if title.filled > 0 {
		s.note("title", "line %d is the header; the lines above it are not stored", r.line)
	}
	t.names = s.columns(r)
	s.cased = s.casedColumns(t.names)
	t.key, t.rows.maxCells = slices.Index(t.names, s.KeyField), len(t.names)
	t.padded = r.count > 1 && !slices.ContainsFunc(r.cells[1:], func(c cell) bool { return c.quoted || !bytes.HasPrefix(c.text, []byte(" ")) })
	if err := t.checkHeader(r); err != nil {
		return nil, fmt.Errorf("%s %w", s.Name, err)
	}
	return t, nil
}

func (t *tableReader) checkHeader(r row) error {
	switch {
	case r.count > maxColumns:
		return fmt.Errorf("has %d columns; the limit is %d", r.count, maxColumns)
	case t.key < 0: // the header is longer than what findHeader saw
		return fmt.Errorf("has no column %q; --key-field names another", t.KeyField)
	}
	seen := map[string]bool{}
	for _, name := range t.names {
		if !utf8.ValidString(name) {
			return fmt.Errorf("line %d: %w", r.line, notUTF8([]byte(name)))
		}
		if seen[name] && name != "" && (t.Raw || name == t.KeyField || name == t.ValueField || slices.Contains(describing, name)) {
			return fmt.Errorf("has two columns %q; rename one", shorten(name))
		}
		seen[name] = true
	}
	if !t.Raw && !seen[t.ValueField] {
		return fmt.Errorf("has no column %q, but %.200q; --value-field names another, and --raw stores whole rows", t.ValueField, strings.Join(t.names, ", "))
	}
	return nil
}

func (t *tableReader) at() place { return place{"line", t.line} }

func (t *tableReader) next() ([]byte, int64, error) {
	r, err := t.rows.next()
	length := t.unread + r.length
	t.unread, t.line = 0, cmp.Or(r.line, t.line)
	switch {
	case err != nil:
		return nil, length, err
	case r.fault != nil:
		return nil, length, r.fault
	case r.filled == 0:
		return nil, length, nil
	case r.width > len(t.names):
		return nil, length, t.wrongCount(r, fmt.Sprintf("put a cell with %q in quotes", t.rows.comma))
	case r.count < len(t.names):
		if fault := t.shortRowFault(r); fault != "" {
			return nil, length, t.wrongCount(r, fault)
		}
		t.note("short rows", "line %d has %d of the header's %d cells; in all such rows, the cells at the end count as empty",
			r.line, r.count, len(t.names))
		r.cells = append(r.cells, make([]cell, len(t.names)-r.count)...)
	case t.repeatsHeader(r):
		t.note("header", "line %d repeats the header and is not stored", r.line)
		return nil, length, nil
	}
	text, err := t.object(r)
	return text, length, err
}

// shortRowFault says why a row with too few cells is no record. It returns "" if the row only leaves out empty cells.
func (t *tableReader) shortRowFault(r row) string {
	switch {
	case !t.rows.ended:
		return "the file seems cut off; if the row is whole, add a line end"
	case r.count == 1 && bytes.ContainsAny(r.cells[0].text, ",;\t|\r\n"):
		return fmt.Sprintf("the whole row is one cell; separate cells by %q", t.rows.comma)
	case r.count == 1 && !r.cells[0].quoted && bytes.IndexAny(r.cells[0].text, "#(`\x1a") == 0: // DOS ends a file with \x1a
		return "the row looks like a comment or a footer; remove it, or put a key in quotes"
	case !r.cells[0].quoted && bytes.HasPrefix(r.cells[0].text, []byte("---")):
		return "the row looks like a ruler; remove it, or put its first cell in quotes"
	case !r.cells[0].quoted && t.rows.comma == ',' && bytes.ContainsAny(r.cells[0].text, ";\t"): // its commas may be decimal ones
		return "the row seems to have other separators than the header; correct them, or put its first cell in quotes"
	case r.count <= t.key:
		return "the row ends before its key"
	case t.namesKeyColumn(r):
		return "the row looks like the header of another table"
	case !t.Raw && slices.Contains(t.names[r.count:], t.ValueField): // a bare key must not erase a stored value
		return fmt.Sprintf("the row ends before its value; for an empty value, add %q up to that column", t.rows.comma)
	}
	return ""
}

func (t *tableReader) wrongCount(r row, advice string) error {
	if last := t.rows.lines.line; last > r.line && (t.rows.ended || r.count > len(t.names)) {
		advice = fmt.Sprintf("a quote makes one row of lines %d to %d", r.line, last)
	}
	return badRecord{fmt.Errorf("wrong number of fields: %d, and the header has %d; %s", r.count, len(t.names), advice)}
}

// repeatsHeader recognises the header of a second file that was appended to the first.
func (t *tableReader) repeatsHeader(r row) bool {
	return len(t.names) > 1 && t.namesKeyColumn(r) && slices.Equal(t.columns(r), t.names)
}

func (t *tableReader) namesKeyColumn(r row) bool {
	key := bytes.TrimSpace(bytes.TrimPrefix(r.cells[t.key].text, []byte(byteOrderMark)))
	return strings.EqualFold(string(key), t.KeyField)
}

// object returns a row as JSON, in the order of the columns. A column without a name is called by its number, and is
// left out where it is blank.
func (t *tableReader) object(r row) ([]byte, error) {
	out := append(make([]byte, 0, min(int(r.length), sniffed)+16*len(t.names)), '{')
	for i, name := range t.names {
		if name == "" && r.cells[i].blank() {
			continue
		}
		if name == "" {
			name = fmt.Sprint("column ", i+1)
		}
		text := t.cellText(i, r.cells[i])
		if !utf8.Valid(text) {
			return nil, fmt.Errorf("%s: %w", t.at(), notUTF8(text))
		}
		if len(out)+stringBytes(text) > maxLine {
			return nil, badRecord{fmt.Errorf("the row is longer than %d bytes as JSON", maxLine)}
		}
		if len(out) > 1 {
			out = append(out, ',')
		}
		out = appendString(append(appendString(out, []byte(name)), ':'), text)
	}
	return append(out, '}'), nil
}

// cellText returns what the cell in column i means.
func (t *tableReader) cellText(i int, c cell) []byte {
	if !t.Raw && (t.names[i] == "content_type" || t.names[i] == "content_encoding") {
		c.text = unguard(c.text)
	}
	if c.quoted || !t.padded && i != t.key {
		return c.text
	}
	text := bytes.Trim(c.text, " \t")
	if len(text) < len(c.text) && !t.padded {
		t.note("blanks", "%s: blanks around keys are left out; put a key in quotes to keep them", t.at())
	}
	return text
}
