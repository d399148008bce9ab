package bulk

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
)

// maxLine bounds a record in bytes. It has room for the largest value in base64.
const maxLine = 16 << 20

var errLongLine = badRecord{fmt.Errorf("the line is longer than %d bytes", maxLine)}

// lineReader reads lines and counts them from 1. As a recordReader it reads NDJSON.
type lineReader struct {
	r    *bufio.Reader
	end  byte  // of a line: '\n', or '\r' where the first line ends so
	line int64 // number of the line that was read last
}

func (l *lineReader) at() place { return place{"line", l.line} }

func (l *lineReader) next() (line []byte, length int64, err error) {
	line, length, err = l.read(maxLine)
	line = bytes.TrimSuffix(bytes.TrimSuffix(line, []byte("\n")), []byte("\r"))
	return bytes.TrimPrefix(line, []byte(byteOrderMark)), length, err // appended files each begin with a mark
}

// read returns the next line with its end, in memory of its own. The last line needs no end. If the line has more than
// limit bytes, read passes over it and returns its beginning with errLongLine.
func (l *lineReader) read(limit int) (line []byte, length int64, err error) {
	for {
		part, err := l.r.ReadSlice(l.end)
		length += int64(len(part))
		line = append(line, part[:min(len(part), limit-len(line))]...)
		if errors.Is(err, bufio.ErrBufferFull) {
			continue
		}
		if err != nil && !(errors.Is(err, io.EOF) && length > 0) {
			return nil, length, err
		}
		l.line++
		if length > int64(limit) {
			return line, length, errLongLine
		}
		return line, length, nil
	}
}

// jsonReader reads JSON values with any line breaks: the elements of an array, or one value after another.
type jsonReader struct {
	dec    *json.Decoder
	text   *bounded
	array  bool
	field  string // of the object that holds the array; empty: there is no such object
	offset int64
	number int64
}

func newJSONReader(text io.Reader, array bool) (*jsonReader, error) {
	j := &jsonReader{text: &bounded{r: text, left: maxLine}, array: array}
	j.dec = json.NewDecoder(j.text)
	if array {
		if _, err := j.dec.Token(); err != nil {
			return nil, err
		}
	}
	return j, nil
}

// newListReader reads the array in a field of an object, as etcdctl and the AWS CLI print it.
func newListReader(text io.Reader, field, name string) (*jsonReader, error) {
	j, _ := newJSONReader(text, false) // it reads nothing yet
	j.array, j.field = true, field
	if first, _ := j.dec.Token(); first != json.Delim('{') {
		return nil, fmt.Errorf("%s is no JSON object; leave --records out", name)
	}
	if found, err := j.findList(); err != nil {
		return nil, fmt.Errorf("reading %s: %w", name, err)
	} else if !found {
		return nil, fmt.Errorf("%s has no field %q; --records names another", name, field)
	}
	return j, nil
}

// findList reads up to the beginning of the array in j.field, or else to the end of the object.
func (j *jsonReader) findList() (found bool, err error) {
	for {
		name, err := j.dec.Token()
		if errors.Is(err, io.EOF) {
			return false, fmt.Errorf("the JSON object has no end: %w", io.ErrUnexpectedEOF)
		}
		if err != nil || name == json.Delim('}') {
			return false, err
		}
		if name == j.field {
			if first, _ := j.dec.Token(); first != json.Delim('[') {
				return false, fmt.Errorf("field %q is no list; --records names another", j.field)
			}
			return true, nil
		}
		if err := j.dec.Decode(new(json.RawMessage)); err != nil {
			return false, fmt.Errorf("field %q holds no valid JSON", name)
		}
	}
}

func (j *jsonReader) at() place { return place{"record", j.number} }

func (j *jsonReader) next() ([]byte, int64, error) {
	j.text.left = maxLine
	if j.array && !j.dec.More() {
		return nil, 0, j.end()
	}
	var record json.RawMessage
	err := j.dec.Decode(&record)
	if errors.Is(err, io.EOF) {
		return nil, 0, err
	}
	j.number++
	length := j.dec.InputOffset() - j.offset
	j.offset += length
	if err != nil {
		return nil, length, fmt.Errorf("%s: %w", j.at(), err)
	}
	return record, length, nil
}

// end reads the end of the array, which must be the end of the input.
func (j *jsonReader) end() error {
	if _, err := j.dec.Token(); errors.Is(err, io.EOF) {
		return fmt.Errorf("the JSON array has no end: %w", io.ErrUnexpectedEOF)
	} else if err != nil {
		return err
	}
	if j.field != "" {
		if again, err := j.findList(); err != nil {
			return err
		} else if again {
			return fmt.Errorf("field %q is there twice", j.field)
		}
	}
	if _, err := j.dec.Token(); !errors.Is(err, io.EOF) {
		return errors.New("more follows behind the end of the JSON array")
	}
	return io.EOF
}

// bounded fails after left bytes, so that one record cannot fill the memory.
type bounded struct {
	r    io.Reader
	left int
}

func (b *bounded) Read(p []byte) (int, error) {
	if b.left <= 0 {
		return 0, fmt.Errorf("a record is longer than %d bytes", maxLine)
	}
	n, err := b.r.Read(p[:min(len(p), b.left)])
	b.left -= n
	return n, err
}
