package feed

import (
	"slices"
	"sort"
	"sync"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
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
	// entryOverhead and stretchOverhead count beside the keys. The latter keeps the list of stretches short.
	entryOverhead, stretchOverhead = 32, 16 << 10
)

// slowMembers keeps slow members from setting the pace of a catch-up (rule 20). It knows which members are slow, and holds the entries
// that the node has read ahead from their logs. The zero value is ready.
type slowMembers struct {
	mu    sync.Mutex
	slow  map[ring.NodeID]bool
	late  map[ring.NodeID]time.Time // until when
	ahead []stretch                 // the oldest first
	bytes int                       // of ahead
}

// stretchKey names the scans that a stretch answers, whatever the number of their position.
type stretchKey struct {
	member         ring.NodeID
	bucket, prefix string
	epoch          uint64
	allRegions     bool
	run            uint64
}

func stretchKeyOf(member ring.NodeID, q replica.LogScan, run uint64) stretchKey {
	return stretchKey{member, q.Bucket, q.Prefix, q.Epoch, q.AllRegions, run}
}

// stretch is the answer to a scan that has read ahead.
type stretch struct {
	reply
	key     stretchKey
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

func (s *slowMembers) isSlow(member ring.NodeID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.slow[member]
}

// tidy drops the stretches that have expired, and the oldest ones beyond the bound. The caller holds mu.
func (s *slowMembers) tidy() {
	for len(s.ahead) > 0 && (s.bytes > maxAheadBytes || time.Now().After(s.ahead[0].expires)) {
		s.bytes -= s.ahead[0].bytes
		s.ahead = slices.Delete(s.ahead, 0, 1)
	}
}

// keep holds the answer to a scan for the follower's next pages.
func (s *slowMembers) keep(member ring.NodeID, q replica.LogScan, page reply) {
	if len(page.Entries) <= q.Limit {
		return
	}
	st := stretch{reply: page, key: stretchKeyOf(member, q, page.Next.Run), expires: time.Now().Add(aheadLife), bytes: stretchOverhead}
	for _, e := range page.Entries {
		st.bytes += len(e.Key) + entryOverhead
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ahead, s.bytes = append(s.ahead, st), s.bytes+st.bytes
	s.tidy()
}

// recall answers a scan with entries that were read ahead. The answer has More, because it is older than the request.
func (s *slowMembers) recall(member ring.NodeID, q replica.LogScan) (page reply, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.tidy()
	key := stretchKeyOf(member, q, q.From.Run)
	for _, st := range slices.Backward(s.ahead) {
		if st.key != key || q.Pin || q.From.Number < st.Before(0).Number {
			continue
		}
		page = st.reply
		first := sort.Search(len(page.Entries), func(i int) bool { return page.Entries[i].Number > q.From.Number })
		// With less than a page of entries, this log would fall behind the others, and repeat their keys.
		if left := len(page.Entries) - first; left >= q.Limit || left > 0 && !page.More {
			page.Entries, page.More, page.Pinned = page.Entries[first:], true, false
			page.Next.Seen = max(page.Next.Seen, q.From.Seen) // another node may have scanned later
			return page, true
		}
	}
	return reply{}, false
}
