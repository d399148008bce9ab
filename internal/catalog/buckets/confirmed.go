package buckets

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/dunlindb/dunlin/internal/catalog/spread"
	"github.com/dunlindb/dunlin/internal/model/crdt"
)

const (
	confirmedPrefix = "bucket-confirmed/"
	confirmedFormat = "\x01" // the name of a type follows
	// unconfirmed stands in place of a type that some member may lack.
	unconfirmed crdt.Type = "?"

	firstConfirmPause = 50 * time.Millisecond // for the push of the change
	lastConfirmPause  = 5 * time.Second
)

// confirmedTypes remembers which types this node has seen at every member. Setting such a type again needs no member that is down.
// Each node learns that by itself, so the members' programs do not matter. It is safe for concurrent use.
type confirmedTypes struct {
	store spread.Store
	work  chan struct{} // holds a signal while something is to be confirmed or saved

	mu      sync.Mutex
	records map[string]record    // as the registry shows them
	types   map[string]crdt.Type // the bucket's type, or unconfirmed. No entry: the bucket never had a type
	unsaved map[string]crdt.Type
}

func loadConfirmedTypes(store spread.Store) (*confirmedTypes, error) {
	stored, err := store.ListMeta(confirmedPrefix)
	if err != nil {
		return nil, fmt.Errorf("reading the confirmed types of buckets: %w", err)
	}
	c := &confirmedTypes{store: store, work: make(chan struct{}, 1), types: map[string]crdt.Type{}, unsaved: map[string]crdt.Type{}}
	for name, value := range stored { // a value of another format matches no type
		c.types[strings.TrimPrefix(name, confirmedPrefix)] = crdt.Type(strings.TrimPrefix(string(value), confirmedFormat))
	}
	return c, nil
}

// follow takes the registry's new records, and withdraws the confirmation of each type that has changed.
func (c *confirmedTypes) follow(records map[string]record) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.records = records
	for name, r := range records {
		if c.types[name] != r.Type {
			c.set(name, unconfirmed)
		}
	}
}

// confirm notes that every member holds these records. It passes over a record that was replaced meanwhile.
func (c *confirmedTypes) confirm(records ...record) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range records {
		if c.types[r.bucket] == unconfirmed && c.records[r.bucket] == r {
			c.set(r.bucket, r.Type)
		}
	}
}

// set changes an entry, and wakes confirmLoop. mu is held.
func (c *confirmedTypes) set(bucket string, t crdt.Type) {
	if c.types[bucket] != t {
		c.types[bucket], c.unsaved[bucket] = t, t
	}
	select {
	case c.work <- struct{}{}:
	default:
	}
}

// has reports whether every member has confirmed the type of r.
func (c *confirmedTypes) has(r record) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.types[r.bucket] == r.Type
}

func (c *confirmedTypes) hasAll() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for name, r := range c.records {
		if c.types[name] != r.Type {
			return false
		}
	}
	return true
}

// save stores the changed entries, and reports whether the disk took them all.
func (c *confirmedTypes) save(ctx context.Context) bool {
	c.mu.Lock()
	unsaved := maps.Clone(c.unsaved)
	c.mu.Unlock()
	for bucket, t := range unsaved {
		if ctx.Err() != nil || c.store.PutMeta(confirmedPrefix+bucket, []byte(confirmedFormat+t)) != nil {
			return false
		}
		c.mu.Lock()
		if c.unsaved[bucket] == t {
			delete(c.unsaved, bucket)
		}
		c.mu.Unlock()
	}
	return true
}

// confirmLoop compares this node's records with those of all members, while a type is unconfirmed.
func (g *Registry) confirmLoop(ctx context.Context) {
	var due <-chan time.Time
	for pause := firstConfirmPause; ; {
		select {
		case <-ctx.Done():
			return
		case <-g.confirmed.work:
			pause, due = firstConfirmPause, time.After(firstConfirmPause)
		case <-due:
			if !g.confirmed.hasAll() {
				g.confirmed.confirm(slices.Collect(maps.Values(g.Everywhere(ctx)))...)
			}
			if saved := g.confirmed.save(ctx); !saved || !g.confirmed.hasAll() {
				pause = min(2*pause, lastConfirmPause)
				due = time.After(pause)
			}
		}
	}
}
