package monitoring

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// sumsFile has the checksum of each file as Write last wrote it, in the format of sha256sum. It tells a file of an earlier run
// from one that the user has changed.
const sumsFile = ".dunlin-sums"

// NewSuffix ends the name of the file that Write puts beside one that it keeps.
const NewSuffix = ".new"

// Outcome says what became of a file.
type Outcome string

// The outcomes.
const (
	Written   Outcome = "written"
	Unchanged Outcome = "unchanged"
	Kept      Outcome = "kept" // the user has made or changed it
)

// Write puts the files into a directory, and returns the outcome for each. Without force, it replaces only files that are as it left them.
func Write(dir string, files []File, force bool) ([]Outcome, error) {
	before, err := os.ReadFile(filepath.Join(dir, sumsFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var outcomes []Outcome
	var sums []byte
	for _, f := range files {
		path := filepath.Join(dir, filepath.FromSlash(f.Name))
		old, err := os.ReadFile(path)
		outcome := Written
		switch {
		case errors.Is(err, fs.ErrNotExist):
			err = replace(path, f.Text)
		case err != nil:
		case bytes.Equal(old, f.Text):
			outcome = Unchanged
		case force || bytes.Contains(before, sumLine(File{f.Name, old})):
			err = replace(path, f.Text)
		default:
			outcome, err = Kept, replace(path+NewSuffix, f.Text)
		}
		if err != nil {
			return nil, err
		}
		if outcome != Kept {
			_ = os.Remove(path + NewSuffix) // of an earlier run; usually there is none
		}
		outcomes, sums = append(outcomes, outcome), append(sums, sumLine(f)...)
	}
	return outcomes, replace(filepath.Join(dir, sumsFile), sums)
}

func sumLine(f File) []byte { return fmt.Appendf(nil, "%x  %s\n", sha256.Sum256(f.Text), f.Name) }

// replace writes a file in one step, because a running Grafana may read it at any time.
func replace(path string, text []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	temporary := path + ".tmp"
	err := os.WriteFile(temporary, text, 0o644)
	if err == nil {
		err = os.Rename(temporary, path)
	}
	if err != nil {
		_ = os.Remove(temporary)
	}
	return err
}
