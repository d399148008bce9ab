// Package events keeps the last things that happened to a node, in a fixed amount of memory. The console lists them, so that an
// operator who comes after an alert sees what led to it. The full record is the node's log.
//
// The package knows nothing of what it lists. It has no goroutine and no timer.
package events

import (
	"slices"
	"sync"
	"time"
)

const (
	// Kept is the number of events in a full list.
	Kept = 200
	// foldWithin is the longest pause after which Repeat still counts an event as a repetition.
	foldWithin = 10 * time.Minute
)

// Kind says what sort of thing happened.
type Kind string

// The kinds of events.
const (
	Started   Kind = "started"   // this node started
	Down      Kind = "down"      // a member stopped answering
	Up        Kind = "up"        // a member answers again
	Change    Kind = "change"    // a change of the layout began or ended
	Healing   Kind = "healing"   // the members gave up a dead one after --heal-after
	Repair    Kind = "repair"    // a repair began or ended
	Hints     Kind = "hints"     // this node delivered hints
	Quota     Kind = "quota"     // a bucket reached its max_size
	Backup    Kind = "backup"    // a client reported a complete backup
	Recovered Kind = "recovered" // a sickness of this node ended
	Warning   Kind = "warning"   // this node logged a warning
	Error     Kind = "error"     // this node logged an error
)

// Event is one thing that happened.
type Event struct {
	Time   time.Time `json:"time"` // of the last repetition
	Kind   Kind      `json:"kind"`
	Member string    `json:"member,omitempty"` // the name of the member that it concerns
	Text   string    `json:"text"`
	Count  int       `json:"count"` // how often it happened
}

// List holds the latest events. It is safe for concurrent use, and calls no other code while it holds its lock.
type List struct {
	now func() time.Time

	mu     sync.Mutex
	events []Event // the oldest first
}

// New returns an empty list. now is the wall clock; nil: time.Now.
func New(now func() time.Time) *List {
	if now == nil {
		now = time.Now
	}
	return &List{now: now}
}

// Add records an event. A full list drops its oldest.
func (l *List) Add(kind Kind, member, text string) {
	e := Event{l.now().UTC(), kind, member, text, 1}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.push(e)
}

// Repeat is Add for an event that may happen very often. It replaces a recent equal event and counts it, so that a flood of one
// event does not push out the others.
func (l *List) Repeat(kind Kind, member, text string) {
	e := Event{l.now().UTC(), kind, member, text, 1}
	l.mu.Lock()
	defer l.mu.Unlock()
	if i := slices.IndexFunc(l.events, func(old Event) bool {
		return old.Kind == kind && old.Member == member && old.Text == text && e.Time.Sub(old.Time) <= foldWithin
	}); i >= 0 {
		e.Count += l.events[i].Count
		l.events = slices.Delete(l.events, i, i+1)
	}
	l.push(e)
}

func (l *List) push(e Event) {
	if len(l.events) == Kept {
		l.events = slices.Delete(l.events, 0, 1)
	}
	l.events = append(l.events, e)
}

// All returns the events, the oldest first.
func (l *List) All() []Event {
	l.mu.Lock()
	defer l.mu.Unlock()
	return append([]Event{}, l.events...)
}
