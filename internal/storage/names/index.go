package names

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"sync/atomic"

	"github.com/dunlindb/dunlin/internal/storage/index"
	"github.com/dunlindb/dunlin/internal/storage/record"
)

// Deps are what an Index needs of its store.
type Deps struct {
	// View runs fn on a new snapshot, and turns a panic of the index into an error.
	View func(fn func(index.Txn) error) error
	// Update commits the changes that fn makes for some keys, and puts them into the journal. It fails while the disk is full.
	Update func(keys [][]byte, fn func(Writer) error) error
	// Sync makes all commits durable, and returns the number of the next frame.
	Sync func() (frame uint64, err error)
	// Vouch durably notes that the names are complete if the journal reaches a frame. With 0, it notes that names may be missing.
	Vouch func(frame uint64) error
	// Version returns the version of the index that reads show.
	Version func() uint64
	// Healthy returns an error once the store refuses all writes.
	Healthy func() error
	Log     *slog.Logger
}

const incomplete = math.MaxUint64

// Index knows whether the names are complete, and rebuilds them if they are not. It is safe for concurrent use.
type Index struct {
	deps  Deps
	since atomic.Uint64 // the index's version from which on the names are complete, or incomplete
	due   chan string   // holds the reason when a rebuild is due
}

// Start says what the store knows of its last run.
type Start struct {
	Vouched   uint64 // the frame that was last given to Deps.Vouch
	NextFrame uint64 // the number that follows the journal's last frame
	Lost      bool   // the last run may have lost writes
}

// Open decides whether the names are complete. It runs before the first write, and while the directory still notes a possible loss.
func Open(deps Deps, start Start) (*Index, error) {
	x := &Index{deps: deps, due: make(chan string, 1)}
	switch {
	case x.lacksKeys(record.Space) && x.lacksKeys(Space):
		return x, deps.Vouch(1)
	case start.Vouched == 0:
		x.Distrust("an earlier release has used the directory, or a rebuild was interrupted")
	case start.Lost || start.NextFrame < start.Vouched:
		x.Distrust("the last run may have lost writes")
	default:
		return x, nil
	}
	return x, deps.Vouch(0)
}

// lacksKeys reports whether a keyspace is certainly empty.
func (x *Index) lacksKeys(space byte) bool {
	keys, _, err := x.keysFrom([]byte{space}, 1)
	return err == nil && len(keys) == 0
}

// Complete reports whether every record has its name.
func (x *Index) Complete() bool { return x.since.Load() != incomplete }

// CompleteIn reports whether every record of a snapshot has its name.
func (x *Index) CompleteIn(txn index.Txn) bool { return txn.Version() >= x.since.Load() }

// Distrust stops the use of the names, and asks for a rebuild unless one is under way.
func (x *Index) Distrust(reason string) {
	if x.since.Swap(incomplete) != incomplete {
		x.due <- reason // the last rebuild has taken its reason
	}
}

// ErrMissing is the finding of Check.
var ErrMissing = errors.New("a record lacks its name")

// Check reads all records of a snapshot, and returns ErrMissing if the names count as complete and a record lacks its own. Other errors
// are those of the index.
func (x *Index) Check(txn index.Txn) error {
	if !x.CompleteIn(txn) {
		return nil
	}
	return txn.Each([]byte{record.Space}, func(object, _ []byte) error {
		key, value := of(object)
		stored, _, err := txn.Get(key)
		if err == nil && !bytes.Equal(stored.Value, value) {
			return fmt.Errorf("%w: %q", ErrMissing, object[1:])
		}
		return err
	})
}
