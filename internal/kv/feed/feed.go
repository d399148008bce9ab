// Package feed lets clients follow the changes of a bucket. DESIGN.md has the promises, and the rules that comments name by number.
//
// Each member logs which of its keys have changed. For a page, a Service scans these logs (scan.go), and then reads the keys through
// package kv (page.go). It keeps nothing about a follower: the cursor holds all (cursor.go). Entries that it has read ahead (slow.go) only
// save time.
//
// The package must not know HTTP, how a log is stored, or how a kind of bucket reads a key.
//
// Invariant: a position in a cursor passes an entry only if the entry's key was read from a majority after the scan that found it.
//
// Goroutines: the scans and the reads of one page. Page waits for them.
package feed

import (
	"context"
	"errors"
	"time"

	"github.com/dunlindb/dunlin/internal/catalog/buckets"
	"github.com/dunlindb/dunlin/internal/kv"
	"github.com/dunlindb/dunlin/internal/kv/watch"
	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// The errors of a request wrap one of these, or come from a read or a listing of package kv.
var (
	// ErrCursor means that the cursor is damaged, or belongs to another bucket or prefix.
	ErrCursor = errors.New("the cursor is not valid")
	// ErrUntil means the same for Request.Until.
	ErrUntil = errors.New("until is damaged, or belongs to another bucket or prefix")
	// ErrNoFeed means that the bucket lacks the property changes.
	ErrNoFeed = errors.New("the bucket keeps no log of its changes")
	// ErrStartOver means that changes since the cursor may be unknown.
	ErrStartOver = errors.New("the cursor has ended")
	// ErrUnavailable means that the members cannot give a page now. The cursor stays valid.
	ErrUnavailable = errors.New("the changes cannot be read now")
	// ErrNotReady is ErrUnavailable for a cause in this node.
	ErrNotReady = errors.New("this node is not ready")
)

// DroppedError is the ErrStartOver of a bucket that was dropped, and has no feed now. The follower's copy must become empty.
type DroppedError struct {
	// Cursor is for a follower that has emptied its copy. That cursor has ended, too, but causes no further DroppedError.
	Cursor string
}

func (*DroppedError) Error() string {
	return ErrStartOver.Error() + ": the bucket was dropped; empty the copy"
}

// Unwrap makes errors.Is match ErrStartOver.
func (*DroppedError) Unwrap() error { return ErrStartOver }

// Keys reads and lists keys; *kv.Service satisfies it.
type Keys interface {
	Read(context.Context, kv.Read) (kv.Result, error)
	List(context.Context, kv.Listing) (kv.Page, error)
}

// Peers calls other nodes; *peer.Client satisfies it.
type Peers interface {
	// Trusted reports whether a member has neither failed lately nor a sick disk.
	Trusted(ring.NodeID) bool
	Alive(ring.NodeID) bool
	CallWhileAlive(ctx context.Context, to ring.NodeID, endpoint string, body []byte) ([]byte, error)
}

// Deps connect a Service to its node. All are required.
type Deps struct {
	Self  ring.NodeID
	Keys  Keys
	Peers Peers
	Watch *watch.Service
	// ScanLog scans this node's own log.
	ScanLog func(context.Context, replica.LogScan) (replica.LogPage, error)
	// Epochs returns the live epochs, or nil if none is known.
	Epochs func() *ring.Epochs
	// Ready returns nil if the node may serve clients.
	Ready      func() error
	Properties func(bucket string) buckets.Properties
	// Dropped reports whether a drop has reset the bucket's properties of this stamp, or later ones.
	Dropped func(ctx context.Context, bucket string, properties vclock.Stamp) bool
	// Now is the clock of the logs' entries.
	Now func() time.Time
}

// Service makes pages for this node's clients, and answers the scans of other nodes. It is safe for concurrent use.
type Service struct {
	deps Deps
	slow slowMembers
}

// New returns a Service. It starts nothing.
func New(d Deps) *Service { return &Service{deps: d} }

// Now is the Cursor of a Request that skips the listing.
const Now = "now"

// Request asks for one page.
type Request struct {
	Bucket, Prefix string
	Cursor         string        // of the previous page, or Now; "": all keys come first
	Until          string        // of the previous page, if the follower wants its catch-up to end beside busy writers
	Limit          int           // of the events; at least 1
	Timeout        time.Duration // for the work on one page
	Room           *kv.Room      // the page ends early when this is short
}

// Event is the state of a key. If it has neither a value nor Damage, the key is deleted.
type Event struct {
	Key string
	kv.Result
	// Damage is the error of the read, if the key's only copy is unreadable.
	Damage error
}

// Page is the answer to a Request. Followers may share it, so they must not change it.
type Page struct {
	Events []Event // each of another key
	Cursor string
	// More means that the follower should ask again at once.
	More bool
	// Complete means that the follower now has every write that a majority of primaries held before the request.
	Complete bool
	// Missing names the members whose logs were not read.
	Missing []string
	// CaughtUp means that the follower has passed all entries from before its catch-up, but for those of Missing. A page without More
	// is always CaughtUp. Any other page has an Until instead.
	CaughtUp bool
	Until    string
	// Moving is set on a page that is CaughtUp, if members have been changing, or have owed entries. Some earlier changes may then come later.
	Moving bool

	// prompt is set on the first page of a cursor, and on the page after one with More. The follower waits to learn where it stands.
	prompt bool
}

// News reports whether the page ends a follower's wait.
func (p Page) News() bool { return len(p.Events) > 0 || p.More || p.prompt }

// Bytes returns the memory that the events take.
func (p Page) Bytes() (n int) {
	for i := range p.Events {
		n += kv.EntryBytes(p.Events[i].Key, &p.Events[i].Result)
	}
	return n
}
