package bulk

import (
	"bytes"
	"errors"
	"fmt"
	"io"
)

// rowReader splits text into rows and cells. encoding/csv does not fit: it changes line ends within cells, keeps any
// number of cells, and either refuses a quote within a cell or lets an unclosed one swallow the rest of the input.
type rowReader struct {
	lines    *lineReader
	comma    byte
	maxCells int // further cells are only counted

	rest   []byte // of the present line, with its end
	length int64  // bytes used for the present row
	ended  bool   // the present line has a line end
}

type cell struct {
	text   []byte
	quoted bool
}

func (c cell) blank() bool {
	return len(c.text) == 0 || !c.quoted && len(bytes.TrimSpace(c.text)) == 0
}

type row struct {
	cells  []cell
	count  int   // of all cells
	filled int   // of the cells that are not blank
	width  int   // number of the last cell that is not blank
	line   int64 // where the row begins
	length int64 // in bytes, with the empty lines before it
	fault  error // concerns this row alone
}

// next returns the next row that is not an empty line. After an error, the position of the next row is unknown.
func (r *rowReader) next() (row, error) {
	var out row
	for r.rest = nil; len(bytes.TrimRight(r.rest, "\r\n")) == 0; out.length += r.length {
		r.length = 0
		if err := r.readLine(); errors.Is(err, errLongLine) {
			return out, fmt.Errorf("line %d: %w", r.lines.line, err)
		} else if err != nil {
			return out, err
		}
	}
	out.line, out.length = r.lines.line, out.length-r.length
	for more := true; more; {
		c, err := r.cell()
		if isBadRecord(err) {
			out.fault = err
		} else if err != nil {
			return out, err
		}
		if out.count++; out.count <= r.maxCells {
			out.cells = append(out.cells, c)
		}
		if !c.blank() {
			out.filled, out.width = out.filled+1, out.count
		}
		r.rest, more = bytes.CutPrefix(r.rest, []byte{r.comma})
	}
	out.length += r.length
	return out, nil
}

func (r *rowReader) readLine() (err error) {
	var length int64
	r.rest, length, err = r.lines.read(maxLine - int(r.length))
	r.length += length
	r.ended = bytes.HasSuffix(r.rest, []byte("\n")) || bytes.HasSuffix(r.rest, []byte("\r"))
	return err
}

var errQuote = badRecord{errors.New(`text follows the closing quote of a cell; put the whole cell in quotes and double each quote in it: "a ""b"" c"`)}

// cell reads up to the next separator or the end of the row.
func (r *rowReader) cell() (cell, error) {
	start, line := r.rest, r.lines.line
	var fault error
	if inner, ok := bytes.CutPrefix(bytes.TrimLeft(start, " "), []byte(`"`)); ok {
		r.rest = inner
		text, err := r.quoted()
		switch {
		case errors.Is(err, io.EOF):
			return cell{}, openQuote(line, "the end of the file")
		case errors.Is(err, errLongLine):
			return cell{}, openQuote(line, fmt.Sprintf("the limit of %d bytes", maxLine))
		case err != nil:
			return cell{}, err
		}
		if r.rest = bytes.TrimLeft(r.rest, " "); len(bytes.TrimLeft(r.rest, "\r\n")) == 0 || r.rest[0] == r.comma {
			return cell{text, true}, nil
		}
		if r.lines.line > line {
			return cell{}, openQuote(line, fmt.Sprintf("line %d", r.lines.line))
		}
		// Programs that separate by tabs often write quotes as they are. In other tables the quote may be meant as one.
		if r.comma != '\t' && start[0] == '"' {
			fault = errQuote
		}
	}
	if end := bytes.IndexByte(start, r.comma); end >= 0 {
		r.rest = start[end:]
		return cell{text: start[:end]}, fault
	}
	r.rest = nil
	return cell{text: bytes.TrimRight(start, "\r\n")}, fault
}

// quoted reads up to and including the closing quote.
func (r *rowReader) quoted() (text []byte, err error) {
	for {
		before, after, found := bytes.Cut(r.rest, []byte(`"`))
		text, r.rest = append(text, before...), after
		switch {
		case !found:
			if err := r.readLine(); err != nil {
				return nil, err
			}
		case len(after) > 0 && after[0] == '"':
			text, r.rest = append(text, '"'), after[1:]
		default:
			return text, nil
		}
	}
}

func openQuote(line int64, until string) error {
	return fmt.Errorf("line %d: a cell begins with a quote that is not closed before %s; close or remove the quote, "+
		"unless the file was cut off", line, until)
}
