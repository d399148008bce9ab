package client

import (
	"net/http"
	"slices"
	"strings"
	"sync"
)

// Session makes reads see all that was written and read with it before, whichever node answers and however few replicas a read asks
// for. It may be shared by several clients, and used at the same time.
type Session struct {
	mu    sync.Mutex
	items []string // what the nodes have given out, the latest last
}

const (
	headerSession = "Dunlin-Session"
	newSession    = "new"

	// maxItems keeps the header within the 8 KiB that nginx accepts. Reads that hear all replicas can do without the older items.
	maxItems = 200
	hearAll  = "all=1"
)

// NewSession returns a new session or, with the text that String gave, one that goes on.
func NewSession(text string) *Session { return &Session{items: itemsOf(text)} }

// String is the session as text without line breaks.
func (s *Session) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.items) == 0 {
		return newSession
	}
	return strings.Join(s.items, " ")
}

func itemsOf(text string) []string {
	return slices.DeleteFunc(strings.Fields(text), func(item string) bool { return !strings.Contains(item, "=") })
}

// learn takes what an answer says after a request that carried sent. Other answers may have come meanwhile: what they have changed stays.
func (s *Session) learn(sent string, h http.Header) {
	text := h.Get(headerSession)
	if text == "" {
		return
	}
	changed := map[string]bool{} // the items that only one of the two texts has
	for _, item := range itemsOf(sent) {
		changed[item] = true
	}
	var added []string
	for _, item := range itemsOf(text) {
		if !changed[item] {
			added = append(added, item)
		}
		changed[item] = !changed[item]
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.items = append(slices.DeleteFunc(s.items, func(item string) bool { return changed[item] }), added...)
	if extra := len(s.items) - maxItems; extra > 0 {
		s.items = append([]string{hearAll}, s.items[extra:]...)
	}
}
