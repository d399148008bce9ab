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
