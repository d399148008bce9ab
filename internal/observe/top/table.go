package top

import "github.com/dunlindb/dunlin/client"

const (
	sets = 64
	ways = 8 // slots of a set
)

// table keeps the heaviest of any number of names. A name's hash chooses a set, and each set runs the Space-Saving algorithm: a new
// name takes the slot with the lowest rank, and inherits that rank. The ranks of a set add up to all its weight, so a name with
// over an eighth of that weight has a slot. That is about 0.2 % of the table's weight.
//
// Small sets need neither a heap nor a map, so a new name costs about as much as a known one.
type table [sets]struct {
	hashes [ways]uint64 // two names with the same hash count as one
	ranks  [ways]int64  // 0: the slot is free
	slots  [ways]slot
}

type slot struct {
	name, key []byte           // name is a bucket or a client
	counts    client.TopCounts // since the name took the slot
}

func (t *table) add(hash uint64, name, key string, c *client.TopCounts) {
	set := &t[hash%sets]
	for i := range ways {
		if set.hashes[i] == hash && set.ranks[i] > 0 {
			set.ranks[i] += c.Weight
			addCounts(&set.slots[i].counts, c)
			return
		}
	}
	lowest := 0
	for i := range ways {
		if set.ranks[i] < set.ranks[lowest] {
			lowest = i
		}
	}
	set.hashes[lowest] = hash
	set.ranks[lowest] += c.Weight
	s := &set.slots[lowest]
	s.name, s.key, s.counts = append(s.name[:0], name...), append(s.key[:0], key...), *c
}

// reset frees all slots, and keeps their buffers.
func (t *table) reset() {
	for i := range t {
		clear(t[i].ranks[:])
	}
}

// entries copies the slots that are in use.
func (t *table) entries(nameOf func(name, key string) client.TopName) (out []client.TopEntry) {
	for i := range t {
		for j, s := range &t[i].slots {
			if t[i].ranks[j] > 0 {
				out = append(out, client.TopEntry{TopName: nameOf(string(s.name), string(s.key)), TopCounts: s.counts})
			}
		}
	}
	return out
}

func addCounts(to, c *client.TopCounts) {
	to.Weight += c.Weight
	to.Requests += c.Requests
	to.BytesIn += c.BytesIn
	to.BytesOut += c.BytesOut
	to.Refused += c.Refused
}
