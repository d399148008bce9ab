package bulk

import (
	"bytes"
	"io"
	"os"
)

// spool keeps what was read from a pipe, so that it can be read again. The first heldBytes stay in memory, and the rest
// goes to a temporary file.
type spool struct {
	dir  string // of the temporary file
	head bytes.Buffer
	tail *os.File
	err  error
}

// Write never fails, so that a failure is not taken for one of the pipe. reader reports it.
func (s *spool) Write(p []byte) (int, error) {
	if s.head.Len() < heldBytes {
		return s.head.Write(p)
	}
	if s.tail == nil && s.err == nil {
		if s.tail, s.err = os.CreateTemp(s.dir, "dunlin-import-"); s.err == nil {
			s.err = os.Remove(s.tail.Name())
		}
	}
	if s.err == nil {
		_, s.err = s.tail.Write(p)
	}
	return len(p), nil
}

// reader returns all that was written.
func (s *spool) reader() (io.Reader, error) {
	if s.tail == nil || s.err != nil {
		return &s.head, s.err
	}
	_, err := s.tail.Seek(0, io.SeekStart)
	return io.MultiReader(&s.head, s.tail), err
}

func (s *spool) close() {
	if s.tail != nil {
		_ = s.tail.Close() // the file has no name, and nobody needs its content
	}
}
