package cache

import "encoding/binary"

const (
	// arenaChunk bounds the size of a chunk, the unit of allocation and of eviction.
	arenaChunk = 32 << 10
	// arenaIndex estimates the bytes that an entry takes in the map.
	arenaIndex = 16
	// arenaUnit is the unit of offsets and sizes, in bytes.
	arenaUnit = 8
)

// An entry in a chunk begins with a header, and ends at a whole unit.
//
//	0  2  units of the whole
//	2  2  length of the key
//	4  2  length of the data
//	6  1  state
const (
	arenaHeader = 8

	arenaUsed = 1 // read or written since the last sweep of its chunk
	arenaDead = 2 // nothing refers to it
)

// arena maps keys to bytes within a memory limit. When it is full, a hand moves over the chunks and evicts the entries that were not
// used since its last visit (CLOCK: Corbató, A Paging Experiment with the Multics System, 1968). Chunks hold no pointers, and a
// use writes one byte.
//
// Not safe for concurrent use.
type arena struct {
	index  map[uint32]uint32 // from a key's hash to its position, in units. Of two keys with the same hash, only one is kept
	chunks [][]byte
	hand   int // the chunk that is written
	size   int // of a chunk
	limit  int64
}

func newArena(limit int64) arena {
	return arena{index: make(map[uint32]uint32), size: int(min(limit/8, arenaChunk)) / arenaUnit * arenaUnit, limit: limit}
}

// bytes returns the memory that the arena uses.
func (a *arena) bytes() int64 { return int64(len(a.chunks)*a.size + len(a.index)*arenaIndex) }

// arenaEntry is the rest of a chunk from the first byte of an entry.
type arenaEntry []byte

func (e arenaEntry) units() int { return int(binary.LittleEndian.Uint16(e)) }
func (e arenaEntry) lengths() (key, data int) {
	return int(binary.LittleEndian.Uint16(e[2:])), int(binary.LittleEndian.Uint16(e[4:]))
}

func (e arenaEntry) key() []byte {
	key, _ := e.lengths()
	return e[arenaHeader : arenaHeader+key]
}

func (e arenaEntry) data() []byte {
	key, data := e.lengths()
	return e[arenaHeader+key : arenaHeader+key+data]
}

// put writes all but the units.
func (e arenaEntry) put(key, data []byte, state byte) {
	binary.LittleEndian.PutUint16(e[2:], uint16(len(key)))
	binary.LittleEndian.PutUint16(e[4:], uint16(len(data)))
	e[6] = state
	copy(e[arenaHeader+copy(e[arenaHeader:], key):], data)
}

func (a *arena) at(where uint32) arenaEntry {
	perChunk := uint32(a.size / arenaUnit)
	return a.chunks[where/perChunk][where%perChunk*arenaUnit:]
}

func (a *arena) where(chunk, offset int) uint32 {
	return uint32(chunk*(a.size/arenaUnit) + offset/arenaUnit)
}

func (a *arena) find(key []byte, hash uint32) arenaEntry {
	where, ok := a.index[hash]
	if !ok {
		return nil
	}
	if e := a.at(where); string(e.key()) == string(key) {
		return e
	}
	return nil
}

// get returns the data of a key, or nil, and marks it as used. The slice is valid until the next change.
func (a *arena) get(key []byte, hash uint32) []byte {
	e := a.find(key, hash)
	if e == nil {
		return nil
	}
	e[6] |= arenaUsed
	return e.data()
}

// set stores data, which must not be empty. Without evict, it stores the data only if there is free room.
func (a *arena) set(key, data []byte, hash uint32, evict bool) (kept bool) {
	units := (arenaHeader + len(key) + len(data) + arenaUnit - 1) / arenaUnit
	if where, ok := a.index[hash]; ok {
		e := a.at(where)
		if e.units() >= units && e.units() < 2*units {
			e.put(key, data, arenaUsed)
			return true
		}
		a.drop(e, hash)
	}
	if units*arenaUnit > a.size || !a.room(units*arenaUnit, evict) {
		return false
	}
	c := a.chunks[a.hand]
	begin := len(c)
	c = c[:begin+units*arenaUnit]
	a.chunks[a.hand] = c
	e := arenaEntry(c[begin:])
	binary.LittleEndian.PutUint16(e, uint16(units))
	e.put(key, data, 0) // not marked as used: the hand reaches it last
	a.index[hash] = a.where(a.hand, begin)
	return true
}

// remove deletes the entry of a key, and reports whether there was one.
func (a *arena) remove(key []byte, hash uint32) bool {
	e := a.find(key, hash)
	if e != nil {
		a.drop(e, hash)
	}
	return e != nil
}

func (a *arena) drop(e arenaEntry, hash uint32) {
	e[6] = arenaDead
	delete(a.index, hash)
}

// room moves the hand to a chunk with room for so many bytes.
func (a *arena) room(bytes int, evict bool) bool {
	fits := func() bool {
		return len(a.chunks) > 0 && len(a.chunks[a.hand])+bytes <= a.size && a.bytes()+arenaIndex <= a.limit
	}
	if fits() {
		return true
	}
	if a.bytes()+int64(a.size)+arenaIndex <= a.limit {
		a.hand = len(a.chunks)
		a.chunks = append(a.chunks, make([]byte, 0, a.size))
		return true
	}
	if !evict {
		return false
	}
	for {
		a.hand = (a.hand + 1) % len(a.chunks)
		if a.sweep(a.hand); fits() {
			return true
		}
	}
}

// sweep moves the used entries of a chunk to its front and evicts the others.
func (a *arena) sweep(chunk int) {
	c, end := a.chunks[chunk], 0
	for at := 0; at < len(c); {
		e := arenaEntry(c[at:])
		size := e.units() * arenaUnit
		at += size
		if e[6]&arenaDead != 0 {
			continue
		}
		_, hash := hashOf(e.key())
		if e[6]&arenaUsed == 0 {
			delete(a.index, hash)
			continue
		}
		e[6] = 0
		copy(c[end:], e[:size])
		a.index[hash] = a.where(chunk, end)
		end += size
	}
	a.chunks[chunk] = c[:end]
}
