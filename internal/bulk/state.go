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

// state is what a run of an import leaves for the next one. It proves nothing about the keys, so each run reads the whole
// input. The state lets a run recognise the writes that an earlier one had sent when it was stopped.
type state struct {
	Format   int    `json:"format"`
	Cluster  string `json:"cluster"` // its id; empty if an early release wrote the file
	Bucket   string `json:"bucket"`
	Source   string `json:"source"`   // random; part of each Idempotency-Key
	Through  int64  `json:"through"`  // all records up to this one have had a result
	Complete bool   `json:"complete"` // no write was under way at the end
}

// maxState bounds the file. Earlier releases wrote more fields.
const maxState = 16 << 20

// readState returns the state of an unfinished run into the same bucket, or else a new state.
func readState(c ImportOptions) (st state, resumed bool, err error) {
	fresh := state{Format: 1, Cluster: c.Cluster, Bucket: c.Bucket, Source: rand.Text()}
	if c.State == "" || c.Restart {
		return fresh, false, nil
	}
	f, err := os.Open(c.State)
	if errors.Is(err, os.ErrNotExist) {
		return fresh, false, nil
	}
	if err != nil {
		return st, false, fmt.Errorf("--state: %w", err)
	}
	defer f.Close()
	if err := json.NewDecoder(io.LimitReader(f, maxState)).Decode(&st); err != nil || st.Format != 1 {
		return st, false, fmt.Errorf("--state: %s is no progress of a load; remove it or use --restart", c.State)
	}
	if st.Complete || st.Bucket != c.Bucket || st.Cluster != c.Cluster {
		return fresh, false, nil
	}
	return st, true, nil
}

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
