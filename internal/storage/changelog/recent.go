package changelog

import "strings"

// name identifies a key in the memory of all logs.
type name struct {
	log *log
	key string
}

// owned returns a name that keeps no larger buffer alive.
func (n name) owned() name { return name{n.log, strings.Clone(n.key)} }

// A generation of recent ends with one of these.
const (
	generationKeys  = 1 << 17
	generationBytes = 16 << 20
)

// recent has the numbers of the latest entries of keys, in two generations. A key that it has forgotten gets a second entry.
type recent struct {
	young, old map[name]uint64
	bytes      int // of the keys in young
}

func (r *recent) get(n name) uint64 {
	if number, ok := r.young[n]; ok {
		return number
	}
	return r.old[n]
}

func (r *recent) put(n name, number uint64) {
	if r.young == nil || len(r.young) >= generationKeys || r.bytes >= generationBytes {
		r.young, r.old, r.bytes = make(map[name]uint64, len(r.young)), r.young, 0
	}
	before := len(r.young)
	if r.young[n.owned()] = number; len(r.young) > before {
		r.bytes += len(n.key)
	}
}
