package spread

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

var (
	// ErrTooMany is wrapped by the errors of a Table that has no room for one more name.
	ErrTooMany = errors.New("too many names")
	// ErrOlder is wrapped by the errors of HandOver to a peer whose program is too old for these records.
	ErrOlder = errors.New("the peer has an older program")
)

// Record is what is known under one name. It is never changed.
type Record interface {
	Name() string
	// Bytes is the record on disks and between nodes.
	Bytes() []byte
	// Identity differs between records that differ. The digests that nodes compare are made of it.
	Identity() []byte
}

// Version orders changes: the higher stamp, then the higher node id, is newer.
type Version struct {
	Stamp vclock.Stamp
	Node  ring.NodeID
}

// Compare returns -1, 0 or +1.
func (v Version) Compare(w Version) int {
	return cmp.Or(cmp.Compare(v.Stamp, w.Stamp), bytes.Compare(v.Node[:], w.Node[:]))
}

// Store keeps small named values on this node's disk.
type Store interface {
	// PutMeta stores value under name durably.
	PutMeta(name string, value []byte) error
	// ListMeta returns every stored value whose name begins with prefix.
	ListMeta(prefix string) (map[string][]byte, error)
}

// Caller asks other nodes. Call returns when ctx ends.
type Caller interface {
	Call(ctx context.Context, to ring.NodeID, endpoint string, body []byte) ([]byte, error)
}

// Deps are what a Table needs of its node.
type Deps struct {
	Self  ring.NodeID
	Store Store
	Peers Caller
	Alive func() []ring.NodeID // the live members, without Self
	// Members returns all members, without Self, if a change is to name those that are down as missing. Nil: it does not.
	Members func() []ring.NodeID
	// Older reports whether a call failed because the peer's program is too old for these records. Such a peer has none. Nil: all know them.
	Older func(error) bool
	Log   *slog.Logger // nil: slog.Default
}

// Kind says what the records of a Table are. All nodes have the same one.
type Kind[R any] struct {
	What      string // for people, in the plural: "bucket properties"
	Stored    string // the beginning of the names in the Store
	Endpoints string // the beginning of the endpoints' names
	Most      int    // names that peers can make a node hold
	Parse     func([]byte) (R, error)
	// Merge returns what two records of one name know together.
	Merge func(a, b R) R
	// For returns what a peer with an older program can read of a record. It has the same version, and Merge prefers the whole record,
	// whose Identity is another. Nil: all can read all.
	For func(peer ring.NodeID, r R) R
	// Extensions are the additions to the record that earlier releases cannot read from the disk, the oldest first.
	Extensions []Extension[R]
	// Changed is called with all records before readers see them, and before New returns. Nil: nobody wants to know.
	Changed func(map[string]R)
}

// Table is this node's records of one kind. Safe for concurrent use.
type Table[R Record] struct {
	deps Deps
	kind Kind[R]
	// changing orders changes: each is put on disk and then shown. Readers do not take it. It is held while the disk
	// works, so it is a channel: in virtual time, who waits for a mutex holds up the clock that the disk waits for.
	changing chan struct{}
	unsaved  map[string]bool // names whose records the disk has refused; only for the holder of changing
	state    atomic.Pointer[snapshot[R]]

	stop context.CancelFunc
	done sync.WaitGroup
}

// snapshot is immutable.
type snapshot[R Record] struct {
	records map[string]R
	digest  [16]byte
}

// New loads what the store holds. It starts nothing.
func New[R Record](d Deps, k Kind[R]) (*Table[R], error) {
	if d.Self.IsZero() || d.Store == nil || d.Peers == nil || d.Alive == nil {
		return nil, fmt.Errorf("%s: a dependency is missing", k.What)
	}
	if d.Log == nil {
		d.Log = slog.Default()
	}
	t := &Table[R]{deps: d, kind: k, changing: make(chan struct{}, 1), unsaved: map[string]bool{}}
	records, err := t.load()
	if err != nil {
		return nil, err
	}
	t.show(records)
	return t, nil
}

// show has readers see records, which nobody changes from now on.
func (t *Table[R]) show(records map[string]R) {
	h := sha256.New()
	for _, name := range slices.Sorted(maps.Keys(records)) {
		h.Write(records[name].Identity())
	}
	if t.kind.Changed != nil {
		t.kind.Changed(records)
	}
	t.state.Store(&snapshot[R]{records, [16]byte(h.Sum(nil))})
}

// All returns all records by name. The caller must not change the map. It takes no lock.
func (t *Table[R]) All() map[string]R { return t.state.Load().records }

// Digest differs from that of a node that holds other records. It takes no lock.
func (t *Table[R]) Digest() [16]byte { return t.state.Load().digest }

// pushTimeout bounds how long Change waits for peers.
const pushTimeout = 5 * time.Second

// Change puts what change returns in place of the record of a name: on this node's disk, then at every live member. It waits for
// them until ctx ends, 5 s at most, and returns those that have not confirmed; they will pull the change later. After an error,
// which is that of change or the store's, nothing was changed. The new record must know all that the old one did.
func (t *Table[R]) Change(ctx context.Context, name string, change func(old R, known bool) (R, error)) (missing []ring.NodeID, err error) {
	r, saved, err := t.change(name, change, false)
	if err = cmp.Or(err, saved); err != nil {
		return nil, err
	}
	return t.push(ctx, r, t.deps.Members), nil
}

// ChangeLive is Change, but it never counts the members that are down as missing.
func (t *Table[R]) ChangeLive(ctx context.Context, name string, change func(old R, known bool) (R, error)) ([]ring.NodeID, error) {
	r, saved, err := t.change(name, change, false)
	if err = cmp.Or(err, saved); err != nil {
		return nil, err
	}
	return t.push(ctx, r, nil), nil
}

// Insist is Change for what must hold at once, whatever this node's disk says. If the disk refuses the record, this node is among the
// missing ones, and tries to save it every few seconds. If it stops before, it forgets the change until it meets another node.
func (t *Table[R]) Insist(ctx context.Context, name string, change func(old R, known bool) (R, error)) (missing []ring.NodeID, err error) {
	r, saved, err := t.change(name, change, true)
	if err != nil {
		return nil, err
	}
	if missing = t.push(ctx, r, t.deps.Members); saved != nil {
		t.deps.Log.Error("a change of users holds, but this node cannot store it, and needs a peer to learn it again after a restart; "+
			"check the disk", "err", saved)
		missing = append(missing, t.deps.Self)
	}
	return missing, nil
}

// change has readers see the new record if it is saved, or if the change insists.
func (t *Table[R]) change(name string, change func(old R, known bool) (R, error), insist bool) (r R, saved, err error) {
	t.changing <- struct{}{}
	defer func() { <-t.changing }()
	all := t.All()
	old, known := all[name]
	if r, err = change(old, known); err != nil {
		return r, nil, err
	}
	if saved = t.save(r); saved == nil || insist {
		all = maps.Clone(all)
		all[name] = r
		t.show(all)
	}
	return r, saved, nil
}

// merge takes in what a peer holds and this node does not know. After an error readers may see it, but not all of it is on the disk.
func (t *Table[R]) merge(records []R) error {
	t.changing <- struct{}{}
	defer func() { <-t.changing }()
	all, changed := t.All(), false
	var full, unsaved error
	for _, r := range records {
		if have, known := all[r.Name()]; known {
			r = t.kind.Merge(have, r)
			if bytes.Equal(r.Identity(), have.Identity()) && !t.unsaved[r.Name()] {
				continue
			}
		} else if len(all) >= t.kind.Most {
			full = fmt.Errorf("%s: %w: %d, no room for what a peer holds", t.kind.What, ErrTooMany, len(all))
			continue
		}
		if !changed {
			all, changed = maps.Clone(all), true
		}
		all[r.Name()] = r
		if err := t.save(r); err != nil {
			unsaved = err
		}
	}
	if changed {
		t.show(all)
	}
	return errors.Join(full, unsaved)
}
