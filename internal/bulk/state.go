package bulk

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
)

// state is the progress of an import, as its file holds it: all records up to one, and single records after that.
type state struct {
	Format  int              `json:"format"`
	Cluster string           `json:"cluster"` // its id; empty if an early release wrote the file
	Bucket  string           `json:"bucket"`
	Fields  string           `json:"fields"`   // how records are read
	Source  string           `json:"source"`   // random; part of each Idempotency-Key
	Size    int64            `json:"size"`     // of the input; -1: unknown
	Through int64            `json:"through"`  // all records up to this one are finished
	Offset  int64            `json:"offset"`   // bytes of those records
	Chain   string           `json:"chain"`    // digest of their digests
	Done    map[int64]string `json:"done"`     // digests of finished records after Through
	Blank   int64            `json:"blank"`    // blank records among the finished ones
	Failed  int64            `json:"failed"`   // refused records among the finished ones
	Ended   bool             `json:"complete"` // the input was read to its end
	Lines   int64            `json:"lines"`    // number of records, if Ended

	resumed bool           // the state comes from an earlier run
	ahead   map[int64]mark // records after Through that this run has finished
}

// maxState bounds the file. It has room for maxAhead entries of Done.
const maxState = 16 << 20

// mark identifies a record of the input.
type mark struct {
	length int64 // in bytes, with the line end
	digest string
}

func (st *state) complete() bool { return st.Ended && st.Through == st.Lines && st.Size >= 0 }

// finish records that a record is finished, and advances Through as far as possible.
func (st *state) finish(line int64, s mark) {
	st.ahead[line] = s
	st.Done[line] = s.digest
	for {
		next, ok := st.ahead[st.Through+1]
		if !ok {
			return
		}
		st.Through++
		st.Offset += next.length
		st.Chain = chain(st.Chain, next.digest)
		delete(st.ahead, st.Through)
		delete(st.Done, st.Through)
	}
}

// chain extends the digest of a sequence of records by one record.
func chain(before, next string) string { return digest([]byte(before + next)) }

// newState returns the state before the first record. Each has a Source of its own, because an import that restarts
// after keys were deleted must write them again.
func newState(c ImportOptions) *state {
	return &state{
		Format: 1, Cluster: c.Cluster, Bucket: c.Bucket, Source: rand.Text(), Size: c.Size,
		Fields: fmt.Sprintf("%q %q %t", c.KeyField, c.ValueField, c.Raw),
		Done:   map[int64]string{}, ahead: map[int64]mark{},
	}
}

// readState reads the state of an earlier run. If that run wrote to another cluster or bucket, readState returns a new
// state, unless that would discard the progress of an unfinished run.
func readState(c ImportOptions) (*state, error) {
	fresh, cluster := newState(c), c.Cluster
	if c.State == "" || c.Restart {
		return fresh, nil
	}
	f, err := os.Open(c.State)
	if errors.Is(err, os.ErrNotExist) {
		return fresh, nil
	}
	if err != nil {
		return nil, fmt.Errorf("--state: %w", err)
	}
	defer f.Close()
	st := &state{}
	if err := json.NewDecoder(io.LimitReader(f, maxState)).Decode(st); err != nil || st.Format != 1 {
		return nil, fmt.Errorf("--state: %s is no progress of a load; remove it or use --restart", c.State)
	}
	if st.Bucket != c.Bucket || st.Cluster != cluster {
		if st.complete() || st.Cluster == "" || st.Through == 0 && len(st.Done) == 0 {
			return fresh, nil
		}
		of := "another cluster"
		if st.Cluster == cluster {
			of = "this cluster"
		}
		return nil, fmt.Errorf("--state: %s is the progress of an unfinished load into bucket %q of %s; finish that load, or use --restart or another --state",
			c.State, st.Bucket, of)
	}
	switch {
	case st.Fields != fresh.Fields:
		return nil, fmt.Errorf("--state: %s is the progress of a load with other --key-field, --value-field or --raw; use the same or --restart", c.State)
	case st.Size != fresh.Size:
		return nil, fmt.Errorf("%s has changed since %s was written (%d bytes then, %d now); use --restart to load it from the start", c.Name, c.State, st.Size, fresh.Size)
	}
	if st.Done == nil {
		st.Done = map[int64]string{}
	}
	st.resumed, st.ahead = true, map[int64]mark{}
	return st, nil
}

// skip reads the records up to Through, and checks that they have not changed.
func (st *state) skip(r recordReader) error {
	have := ""
	var offset int64
	for range st.Through {
		text, length, err := r.next()
		if errors.Is(err, io.EOF) {
			return errChanged
		}
		if err != nil && !isBadRecord(err) {
			return err
		}
		have = chain(have, digest(text))
		offset += length
	}
	if have != st.Chain || offset != st.Offset {
		return errChanged
	}
	return nil
}

var errChanged = errors.New("the file has changed since the load began; use --restart to load it from the start")

// write stores the state so that it survives a crash at any moment.
func (st *state) write(path string) error {
	text, err := json.Marshal(st)
	if err != nil {
		return err
	}
	tmp := path + ".tmp"
	err = writeSynced(tmp, append(text, '\n'))
	if err == nil {
		err = os.Rename(tmp, path)
	}
	if err == nil {
		err = SyncDir(filepath.Dir(path))
	}
	if err != nil {
		return fmt.Errorf("--state: %w; give --state a file that can be written", err)
	}
	return nil
}

func writeSynced(path string, text []byte) (err error) {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	if _, err := f.Write(text); err != nil {
		return err
	}
	return f.Sync()
}

// SyncDir makes a rename in dir durable.
func SyncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer d.Close()
	return d.Sync()
}
