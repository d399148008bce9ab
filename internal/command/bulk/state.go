package bulk

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"syscall"
)

// state is what a run of an import leaves for the next run into the same bucket.
type state struct {
	Format   int      `json:"format"`
	Cluster  string   `json:"cluster"` // its id; empty if an early release wrote the file
	Bucket   string   `json:"bucket"`
	Source   string   `json:"source"`   // random; part of each Idempotency-Key
	Through  int64    `json:"through"`  // all records up to this one have had a result
	Complete bool     `json:"complete"` // no write was under way at the end
	Existing Existing `json:"existing"` // of the last run
	// Reused says that the import began anew under this Source. A node may then remember a write that has to be done again.
	Reused   bool     `json:"reused,omitempty"`
	Finished finished `json:"finished,omitzero"` // release 0.4 wrote none

	// Others are the states of imports of the same file into other buckets or clusters, with the latest first.
	Others []state `json:"others,omitempty"`

	unidentified bool // an earlier run has finished records, but Finished does not say which
}

const (
	maxState  = 256 << 20 // bytes of the file
	maxOthers = 100
)

// readState returns the state of the last run into the same bucket, or else a new state. resumed says that this run was stopped.
func readState(c ImportOptions) (st state, resumed bool, err error) {
	st = state{Format: 1, Cluster: c.Cluster, Bucket: c.Bucket}
	all, err := readStates(c.State)
	if err != nil && !c.Restart {
		return st, false, err
	}
	if i := slices.IndexFunc(all, st.sameTarget); i >= 0 && !c.Restart {
		st, resumed = all[i], !all[i].Complete
		st.unidentified = st.Through > 0 && st.Finished.Fields == ""
	}
	if !resumed {
		st.Source, st.Through, st.Complete, st.Reused = rand.Text(), 0, false, false
	}
	return st, resumed, nil
}

func (st state) sameTarget(other state) bool {
	return st.Cluster == other.Cluster && st.Bucket == other.Bucket
}

// readStates returns all states in a file, with the latest first.
func readStates(path string) ([]state, error) {
	f, err := os.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("--state: %w", err)
	}
	defer f.Close()
	var file struct {
		state
		finished       // releases up to 0.3 wrote these fields beside the others
		Lines    int64 `json:"lines"`
	}
	if err := json.NewDecoder(io.LimitReader(f, maxState)).Decode(&file); err != nil || file.Format != 1 {
		return nil, fmt.Errorf("--state: %s is no progress of a load; remove it or use --restart", path)
	}
	if file.Fields != "" {
		file.Records = file.Through
		file.Finished, file.Complete = file.finished, file.Complete && file.Through == file.Lines
	}
	all := append([]state{file.state}, file.Others...)
	all[0].Others = nil
	return all, nil
}

// write stores the state so that it survives a crash at any moment. It keeps the states of other imports, which may run at the same time.
func (st state) write(path string) error {
	if err := st.replace(path); err != nil {
		return fmt.Errorf("--state: %w; give --state a file that can be written", err)
	}
	return nil
}

func (st state) replace(path string) (err error) {
	tmp, err := createLocked(path + ".tmp")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, tmp.Close()) }()
	others, _ := readStates(path) // --restart replaces a damaged file
	others = slices.DeleteFunc(others, st.sameTarget)
	st.Others = others[:min(len(others), maxOthers)]
	if err := errors.Join(tmp.Truncate(0), json.NewEncoder(tmp).Encode(st), tmp.Sync()); err != nil {
		return err
	}
	if err := os.Rename(tmp.Name(), path); err != nil {
		return err
	}
	return SyncDir(filepath.Dir(path))
}

// createLocked opens or creates a file, and waits for its lock. It starts again if the last holder has renamed the file.
func createLocked(path string) (*os.File, error) {
	for {
		f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY, 0o666)
		if err != nil {
			return nil, err
		}
		if syscall.Flock(int(f.Fd()), syscall.LOCK_EX) != nil { // some file systems have no locks
			return f, nil
		}
		locked, err := f.Stat()
		if err != nil {
			return nil, errors.Join(err, f.Close())
		}
		if named, err := os.Stat(path); err == nil && os.SameFile(locked, named) {
			return f, nil
		}
		_ = f.Close() // nothing was written
	}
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
