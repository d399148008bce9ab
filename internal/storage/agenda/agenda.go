// Package agenda remembers where in a sorted range of keys work is due, so that a scan can leave out the rest.
//
// An agenda divides the keys into stretches, and keeps the earliest due time of each. A write only makes that time earlier, and only a
// scan of the stretch makes it later. So a time that is too early costs a needless scan, and nothing else.
//
// The package does not know what the keys mean. It has no clock, does no I/O and starts no goroutine.
package agenda

import (
	"slices"
	"sort"
	"sync"
)

// Due is a time in Unix milliseconds.
type Due int64

const (
	Never Due = 0 // later than every time
	Now   Due = 1 // earlier than every time
)

// Or returns the earlier of two times.
func (d Due) Or(e Due) Due {
	if d == Never || e != Never && e < d {
		return e
	}
	return d
}

// By reports whether d has come at the given Unix milliseconds.
func (d Due) By(now int64) bool { return d != Never && int64(d) <= now }

const (
	// leastKeys is the length of the shortest stretch that a scan makes. Finding a stretch costs more than reading so many keys.
	leastKeys = 2
	// overhead is the memory of a stretch beside its key, in bytes.
	overhead = 32
)

// stretch is the keys from one key up to the first key of the next stretch.
type stretch struct {
	from string
	due  Due
}

// Agenda is safe for concurrent use, but has only one Scan at a time. In the zero value, nothing is due.
type Agenda struct {
	mu        sync.Mutex
	stretches []stretch // sorted; the first one begins at ""
	bytes     int       // of the stretches after the first
	resume    string    // where the last scan ended

	scanning  bool
	meanwhile []stretch // the notes since the scan began; from is "" for those of NoteAll
}

// Note records that a key has work from a time on. Call it when a new snapshot shows the key's change.
func (a *Agenda) Note(key []byte, d Due) {
	if d == Never {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.scanning {
		a.meanwhile = append(a.meanwhile, stretch{string(key), d})
	} else {
		a.note(key, d)
	}
}

// NoteAll is Note for an unknown key.
func (a *Agenda) NoteAll(d Due) { a.Note(nil, d) }

func (a *Agenda) note(key []byte, d Due) {
	if a.stretches == nil {
		a.stretches = []stretch{{}}
	}
	affected := a.stretches
	if len(key) > 0 {
		affected = affected[a.find(key):][:1]
	}
	for i := range affected {
		affected[i].due = affected[i].due.Or(d)
	}
}

// find returns the index of a key's stretch.
func (a *Agenda) find(key []byte) int {
	return sort.Search(len(a.stretches), func(i int) bool { return a.stretches[i].from > string(key) }) - 1
}

// Size decides how long the stretches are.
type Size struct {
	Keys  int64 // about so many exist
	Bytes int   // of memory that the agenda aims at; it never keeps more than twice as much
}

// Scan is a range of keys with work. The caller takes a snapshot, calls Saw for each key in order, and then Finish or Pause.
type Scan struct {
	From, Until string // Until is not in the range; "": no bound

	a          *Agenda
	size       Size
	begin, end int       // the stretches that the scan replaces
	cut        []stretch // their replacement
	keys       int64     // in the last of cut
}

// Next begins a scan of the next due keys behind the last scan. After the last such keys it returns nil, and starts over.
func (a *Agenda) Next(now int64, size Size) *Scan {
	a.mu.Lock()
	defer a.mu.Unlock()
	s := a.stretches
	begin := max(0, a.find([]byte(a.resume)))
	for begin < len(s) && !s[begin].due.By(now) {
		begin++
	}
	if begin == len(s) || a.resume == afterAll {
		a.resume = ""
		return nil
	}
	end := begin
	for end < len(s) && s[end].due.By(now) {
		end++
	}
	sc := &Scan{From: max(s[begin].from, a.resume), a: a, size: size, begin: begin, end: end}
	if end < len(s) {
		sc.Until = s[end].from
	}
	if sc.From > s[begin].from { // the last scan ended within this stretch
		sc.cut = append(sc.cut, s[begin])
	}
	sc.cut = append(sc.cut, stretch{from: sc.From})
	a.scanning = true
	return sc
}

// afterAll is Agenda.resume after a scan without a bound. No key may have this value.
const afterAll = "\xff"

// Resumes reports whether Next would leave out keys, because it continues behind an earlier scan.
func (a *Agenda) Resumes() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.resume != ""
}

// Saw records when the next key of the range is due again.
func (s *Scan) Saw(key []byte, d Due) {
	if s.keys >= max(leastKeys, s.size.Keys*int64(len(key)+overhead)/int64(s.size.Bytes)) {
		s.cut, s.keys = append(s.cut, stretch{from: string(key)}), 0
	}
	last := &s.cut[len(s.cut)-1]
	last.due = last.due.Or(d)
	s.keys++
}

// Finish ends a scan that has seen its whole range.
func (s *Scan) Finish() {
	if s.keys == 0 && s.From != "" {
		s.cut = s.cut[:len(s.cut)-1] // the range is empty, so the stretch before it takes it over
	}
	if s.Until == "" {
		s.close(afterAll)
	} else {
		s.close(s.Until)
	}
}

// Pause ends a scan before a key that it has not seen, or with nil after a failure. The rest of the range stays due.
func (s *Scan) Pause(key []byte) {
	if s.keys > 0 && key != nil {
		s.cut = append(s.cut, stretch{from: string(key)})
	}
	last := &s.cut[len(s.cut)-1]
	last.due = Now
	s.close(last.from)
}

func (s *Scan) close(resume string) {
	a := s.a
	a.mu.Lock()
	defer a.mu.Unlock()
	a.bytes += bytesOf(s.cut) - bytesOf(a.stretches[s.begin:s.end])
	a.stretches = slices.Replace(a.stretches, s.begin, s.end, s.cut...)
	for a.bytes > 2*s.size.Bytes {
		a.joinPairs()
	}
	for _, n := range a.meanwhile {
		a.note([]byte(n.from), n.due)
	}
	a.resume, a.scanning, a.meanwhile = resume, false, nil
}

// joinPairs halves the number of stretches.
func (a *Agenda) joinPairs() {
	var joined []stretch
	for pair := range slices.Chunk(a.stretches, 2) {
		joined = append(joined, stretch{pair[0].from, pair[0].due.Or(pair[len(pair)-1].due)})
	}
	a.stretches, a.bytes = joined, bytesOf(joined[1:])
}

func bytesOf(stretches []stretch) (n int) {
	for _, s := range stretches {
		n += len(s.from) + overhead
	}
	return n
}
