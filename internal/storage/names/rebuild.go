package names

import (
	"bytes"
	"time"

	"github.com/dunlindb/dunlin/internal/storage/index"
	"github.com/dunlindb/dunlin/internal/storage/record"
)

// A rebuild deletes all names, and then sets one for each record. Writes go on meanwhile. A record that exists when the deletions end is
// found by the second pass, and a later record gets its name from its own commit.

const (
	// One commit of a rebuild changes at most stepKeys names, and ends with the key that reaches stepBytes.
	stepKeys  = 1000
	stepBytes = 64 << 10
	// After each commit, a rebuild rests restFactor times as long as the commit and its reading took.
	restFactor = 2
	// retryAfter is how long a rebuild waits after an error.
	retryAfter = 10 * time.Second
)

// Run rebuilds the names whenever that is due, until stop is closed.
func (x *Index) Run(stop <-chan struct{}) {
	for {
		select {
		case reason := <-x.due:
			x.rebuild(reason, stop)
		case <-stop:
			return
		}
	}
}

// rebuild returns when the names are complete, stop is closed, or the store is unhealthy.
func (x *Index) rebuild(reason string, stop <-chan struct{}) {
	x.deps.Log.Info("building the index of names; until it is complete, this node lists more slowly and not in reverse",
		"op", "names", "reason", reason)
	begin, records := time.Now(), 0
	deleting, setting := []byte{Space}, []byte{record.Space}
	for _, step := range []func() (more bool, err error){
		func() (bool, error) { return false, x.deps.Vouch(0) },
		func() (more bool, err error) {
			_, more, err = x.changeNext(&deleting, Writer.Delete)
			return more, err
		},
		func() (bool, error) {
			n, more, err := x.changeNext(&setting, Set)
			records += n
			return more, err
		},
		func() (bool, error) {
			frame, err := x.deps.Sync()
			if err != nil {
				return false, err
			}
			return false, x.deps.Vouch(frame)
		},
	} {
		if !x.repeat(step, stop) {
			return
		}
	}
	x.since.Store(x.deps.Version())
	x.deps.Log.Info("the index of names is complete", "op", "names", "records", records, "took", time.Since(begin))
}

// repeat calls step, with rests, until it succeeds and has no more to do. It returns false if stop is closed or the store is unhealthy.
func (x *Index) repeat(step func() (more bool, err error), stop <-chan struct{}) bool {
	for failing := false; !closed(stop) && x.deps.Healthy() == nil; {
		begin := time.Now()
		more, err := step()
		if err == nil && !more {
			return true
		}
		rest := min(restFactor*time.Since(begin), retryAfter)
		if err != nil {
			rest = retryAfter
			if !failing {
				x.deps.Log.Warn("cannot build the index of names, so this node does not list in reverse until a retry succeeds; "+
					"check the disk and its free space", "op", "names", "err", err)
			}
		}
		failing = err != nil
		select {
		case <-time.After(rest):
		case <-stop:
		}
	}
	return false
}

func closed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// changeNext commits a change for the next keys of a keyspace, and moves the cursor behind them.
func (x *Index) changeNext(cursor *[]byte, change func(Writer, []byte) error) (n int, more bool, err error) {
	keys, more, err := x.keysFrom(*cursor, stepKeys)
	if err != nil || len(keys) == 0 {
		return 0, false, err
	}
	err = x.deps.Update(keys, func(w Writer) error {
		for _, key := range keys {
			if err := change(w, key); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return 0, false, err
	}
	*cursor = append(bytes.Clone(keys[len(keys)-1]), 0)
	return len(keys), more, nil
}

// keysFrom returns at most limit keys from a cursor on, in the cursor's keyspace. Each call takes a new snapshot, because one for a
// whole rebuild would keep old tables on the disk, and name records that were removed long ago.
func (x *Index) keysFrom(cursor []byte, limit int) (keys [][]byte, more bool, err error) {
	err = x.deps.View(func(txn index.Txn) error {
		it := txn.Iterate(cursor[:1], cursor)
		defer it.Close()
		for size := 0; it.Valid() && len(keys) < limit && size < stepBytes; it.Next() {
			keys = append(keys, bytes.Clone(it.Key()))
			size += len(it.Key())
		}
		more = it.Valid()
		return nil
	})
	return keys, more, err
}
