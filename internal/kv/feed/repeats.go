package feed

import "hash/maphash"

// remembered is how many keys Repeats knows at least. It knows at most twice as many.
const remembered = 10_000

var seed = maphash.MakeSeed()

// Repeats drops the events that one follower has had already (rule 18). The zero value remembers none.
type Repeats struct {
	// The maps lead from the hash of a key to the hash of the key with its last version.
	recent, older map[uint64]uint64
}

// Drop returns the events that differ from the last ones of their keys, in a new slice.
func (r *Repeats) Drop(events []Event) (fresh []Event) {
	for _, e := range events {
		version := ""
		if e.Found() {
			version = e.Version
		}
		key, state := maphash.String(seed, e.Key), maphash.Comparable(seed, [2]string{e.Key, version})
		last, known := r.recent[key]
		if !known {
			last, known = r.older[key]
		}
		if e.Damage != nil {
			delete(r.recent, key)
			delete(r.older, key)
		} else {
			r.remember(key, state)
		}
		if !known || last != state || e.Damage != nil {
			fresh = append(fresh, e)
		}
	}
	return fresh
}

func (r *Repeats) remember(key, state uint64) {
	if r.recent == nil || len(r.recent) == remembered {
		r.older, r.recent = r.recent, map[uint64]uint64{}
	}
	r.recent[key] = state
}

// Bytes returns about how much memory r holds.
func (r *Repeats) Bytes() int { return 32 * (len(r.recent) + len(r.older)) }
