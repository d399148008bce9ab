package feed

import (
	"maps"
	"sort"
	"sync"
	"time"

	"github.com/dunlindb/dunlin/internal/replica"
	"github.com/dunlindb/dunlin/ring"
)

const (
	// slowBy is how long after the majority a slow member answers, at least.
	slowBy = 50 * time.Millisecond
	// lateFor is how long catch-ups do not wait for a member that has missed a page.
	lateFor = 10 * time.Second
	// aheadLife and maxAheadBytes bound the entries that a node has read ahead.
	aheadLife     = time.Minute
	maxAheadBytes = 8 << 20
	entryOverhead = 32
)

// slowMembers keeps slow members from setting the pace of a catch-up (rule 20). It knows which members are slow, and holds the entries
// that the node has read ahead from their logs. The zero value is ready.
type slowMembers struct {
	mu    sync.Mutex
	slow  map[ring.NodeID]bool
	late  map[ring.NodeID]time.Time // until when
	ahead map[stretchKey]stretch
}

// stretchKey names the scans that a stretch answers, whatever the number of their position.
type stretchKey struct {
	member         ring.NodeID
	bucket, prefix string
	epoch          uint64
	allRegions     bool
	run, seen      uint64
}

func stretchKeyOf(member ring.NodeID, q replica.LogScan, at replica.LogPosition) stretchKey {
	return stretchKey{member, q.Bucket, q.Prefix, q.Epoch, q.AllRegions, at.Run, at.Seen}
}

// stretch is the answer to a scan that has read ahead.
type stretch struct {
	reply
	expires time.Time
	bytes   int
}

// noteAnswer records how long after the majority a member has answered.
func (s *slowMembers) noteAnswer(member ring.NodeID, lag time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.late, member)
	if delete(s.slow, member); lag >= slowBy {
		if s.slow == nil {
			s.slow = map[ring.NodeID]bool{}
		}
		s.slow[member] = true
	}
}

// noteLate records that a page has waited for a member in vain.
func (s *slowMembers) noteLate(member ring.NodeID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.late == nil {
		s.late = map[ring.NodeID]time.Time{}
	}
	s.late[member] = time.Now().Add(lateFor)
	delete(s.slow, member)
}

func (s *slowMembers) isLate(member ring.NodeID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Now().Before(s.late[member])
}

// mayReadAhead reports whether a member is slow, and the node has room for more of its entries.
func (s *slowMembers) mayReadAhead(member ring.NodeID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.hasRoom() && s.slow[member]
}

// hasRoom drops the stretches that have expired, and reports whether another one fits. The caller holds mu.
func (s *slowMembers) hasRoom() bool {
	maps.DeleteFunc(s.ahead, func(_ stretchKey, st stretch) bool { return time.Now().After(st.expires) })
	held := 0
	for _, st := range s.ahead {
		held += st.bytes
	}
	return held < maxAheadBytes
}

// keep holds the answer to a scan for the follower's next pages.
func (s *slowMembers) keep(member ring.NodeID, q replica.LogScan, page reply) {
	st := stretch{reply: page, expires: time.Now().Add(aheadLife)}
	for _, e := range page.Entries {
		st.bytes += len(e.Key) + entryOverhead
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(page.Entries) <= q.Limit || !s.hasRoom() {
		return
	}
	if s.ahead == nil {
		s.ahead = map[stretchKey]stretch{}
	}
	s.ahead[stretchKeyOf(member, q, page.Next)] = st
}

// recall answers a scan with entries that were read ahead. The answer has More, because it is older than the request.
func (s *slowMembers) recall(member ring.NodeID, q replica.LogScan) (page reply, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	key := stretchKeyOf(member, q, q.From)
	st, ok := s.ahead[key]
	if !ok || q.Pin || q.From.Number < st.Before(0).Number {
		return page, false
	}
	page = st.reply
	first := sort.Search(len(page.Entries), func(i int) bool { return page.Entries[i].Number > q.From.Number })
	// With less than a page of entries, this log would fall behind the others, and repeat their keys.
	if left := len(page.Entries) - first; left == 0 || left < q.Limit && page.More {
		delete(s.ahead, key)
		return reply{}, false
	}
	page.Entries, page.More, page.Pinned = page.Entries[first:], true, false
	return page, true
}
