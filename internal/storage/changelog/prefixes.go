package changelog

import (
	"math"
	"slices"
	"strings"
	"time"
)

const (
	// prefixLife is how long a log tracks a prefix after its last scan. A waiting follower scans every 5 s.
	prefixLife = time.Minute
	// maxPrefixBytes bounds the memory for the prefixes of all logs. Scans of further prefixes look at every entry.
	maxPrefixBytes = 8 << 20
	prefixOverhead = 80
)

// prefixes tracks the latest entry of each prefix that followers scan. So a scan need not look at the entries of other keys.
type prefixes struct {
	of      map[string]*tracked
	lengths []int // of the prefixes
}

type tracked struct {
	latest  uint64 // no later entry has the prefix
	scanned int64  // Unix milliseconds
}

// note records an entry.
func (p *prefixes) note(key string, number uint64) {
	for _, n := range p.lengths {
		if t := p.of[key[:min(n, len(key))]]; t != nil {
			t.latest = number
		}
	}
}

func (p *prefixes) add(prefix string, t *tracked) {
	if p.of == nil {
		p.of = map[string]*tracked{}
	}
	if p.of[prefix] = t; !slices.Contains(p.lengths, len(prefix)) {
		p.lengths = append(p.lengths, len(prefix))
	}
}

// latestWith returns a number above which no committed entry has a prefix. The log tracks the prefix from now on.
func (s *Set) latestWith(l *log, prefix string) uint64 {
	now := s.now()
	s.mu.Lock()
	defer s.mu.Unlock()
	t := l.prefixes.of[prefix]
	if t == nil {
		if prefix == "" || s.prefixBytes >= maxPrefixBytes {
			return math.MaxUint64
		}
		t = &tracked{latest: l.Last}
		l.prefixes.add(strings.Clone(prefix), t)
		s.prefixBytes += len(prefix) + prefixOverhead
	}
	t.scanned = now
	return t.latest
}

// forgetPrefixes stops tracking the prefixes that no follower scans any more.
func (s *Set) forgetPrefixes() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.prefixBytes == 0 {
		return
	}
	now := s.now()
	s.prefixBytes = 0
	for _, l := range *s.logs.Load() {
		all := l.prefixes.of
		l.prefixes = prefixes{}
		for prefix, t := range all {
			if max(now-t.scanned, t.scanned-now) < prefixLife.Milliseconds() {
				l.prefixes.add(prefix, t)
				s.prefixBytes += len(prefix) + prefixOverhead
			}
		}
	}
}
