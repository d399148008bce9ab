package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

const (
	maxCursorFile = 1 << 20
	maxLinks      = 40
)

// cursorFile keeps the cursor of dunlin changes between runs.
type cursorFile struct {
	path   string // with symbolic links followed; empty: there is no file
	mode   fs.FileMode
	cursor string // empty: none yet
}

// openCursorFile reads the file, which may be absent or empty. It fails if the file could not be replaced later.
func openCursorFile(path string) (*cursorFile, error) {
	if path == "" {
		return &cursorFile{}, nil
	}
	f := &cursorFile{path: linkTarget(path), mode: 0o600}
	if err := f.read(); err != nil {
		return nil, fmt.Errorf("--cursor-file: %w", err)
	}
	trial, err := f.createTemp()
	if err != nil {
		return nil, err
	}
	return f, errors.Join(trial.Close(), os.Remove(trial.Name()))
}

// linkTarget follows symbolic links, also to a file that does not exist yet.
func linkTarget(path string) string {
	for range maxLinks {
		target, err := os.Readlink(path)
		if err != nil {
			break
		}
		if !filepath.IsAbs(target) {
			dir, _ := filepath.Split(path)
			target = dir + target
		}
		path = target
	}
	return path
}

func (f *cursorFile) read() error {
	info, err := os.Stat(f.path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case !info.Mode().IsRegular():
		return fmt.Errorf("%s is not a regular file; name a new file", f.path)
	}
	ok := false
	if info.Size() <= maxCursorFile {
		text, err := os.ReadFile(f.path)
		if err != nil {
			return err
		}
		f.cursor, ok = parseCursorFile(text)
	}
	if !ok {
		return fmt.Errorf("%s holds no cursor, and would be overwritten; name a new file", f.path)
	}
	f.mode = info.Mode().Perm()
	return nil
}

var cursorText = regexp.MustCompile(`^[\w-]*$`)

// parseCursorFile accepts a cursor as editors and shells save it: with spaces, quotes or a byte-order mark, also in UTF-16.
func parseCursorFile(text []byte) (cursor string, ok bool) {
	text = bytes.TrimPrefix(text, []byte("\ufeff"))
	if bytes.HasPrefix(text, []byte("\xff\xfe")) || bytes.HasPrefix(text, []byte("\xfe\xff")) {
		text = bytes.ReplaceAll(text[2:], []byte{0}, nil) // a cursor is ASCII
	}
	cursor = strings.Trim(strings.TrimSpace(string(text)), `"`)
	return cursor, cursorText.MatchString(cursor)
}

func (f *cursorFile) createTemp() (*os.File, error) {
	dir, name := filepath.Split(f.path)
	temp, err := os.CreateTemp(dir+".", "."+name+".*")
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		return nil, fmt.Errorf("--cursor-file: %s cannot be written: %w; name a file in a directory that you can write to", f.path, e.Err)
	}
	return temp, err
}

// keep replaces the file's cursor. A crash leaves the old cursor or the new one, and never one that is ahead of the output.
func (f *cursorFile) keep(cursor string, output io.Writer) error {
	if f.path == "" || cursor == f.cursor {
		return nil
	}
	if err := syncOutput(output); err != nil {
		return err
	}
	temp, err := f.createTemp()
	if err != nil {
		return err
	}
	_, err = temp.WriteString(cursor + "\n")
	_ = temp.Chmod(f.mode) // not every disk has modes
	if err = errors.Join(err, temp.Sync(), temp.Close()); err == nil {
		err = os.Rename(temp.Name(), f.path)
	}
	if err != nil {
		_ = os.Remove(temp.Name()) // the error that matters is err
		return fmt.Errorf("--cursor-file: %w", err)
	}
	f.cursor = cursor
	return nil
}
