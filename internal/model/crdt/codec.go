package crdt

import (
	"encoding/json"
	"math"
	"slices"
	"strconv"

	"github.com/dunlindb/dunlin/internal/wire"
	"github.com/dunlindb/dunlin/vclock"
)

// Versions of the two formats. Each is a msgpack array that begins with its version. A list is one flat array of its items' fields.
const (
	stateVersion   = 1
	settledVersion = 2 // of a state in which a row has a voidTo; each row then ends with that field
	changeVersion  = 1
)

// Fields of an item of each list.
const (
	actorFields   = 3
	entryFields   = 5
	receiptFields = 7
	editFields    = 3
)

var rowFields = [...]int{stateVersion: 6, settledVersion: 7}

// maxItems bounds each list, far above what concurrent writes can join to. The bytes that are left bound it, too.
const maxItems = 1 << 22

// encode returns the state's bytes: version, actors, rows, entries, receipts, folded actors, whether there is a base, and the base.
// Each actor is written once, in a sorted table. Items name it by its place, counted from 1; 0 is the zero actor.
func (s *state) encode() []byte {
	actors := s.actors()
	e := wire.NewEncoder()
	defer e.Free()
	actor := func(a *vclock.Actor) {
		i, found := findActor(actors, a)
		if !found {
			i = -1
		}
		e.Uint(uint64(i + 1))
	}
	version := stateVersion
	if s.hasSettled() {
		version = settledVersion
	}
	e.Array(8)
	e.Uint(uint64(version))
	e.Array(len(actors) * actorFields)
	for i := range actors {
		e.Raw(actors[i].Node[:])
		e.Uint(actors[i].Birth.Millis)
		e.Uint(actors[i].Birth.Rand)
	}
	e.Array(len(s.rows) * rowFields[version])
	for i := range s.rows {
		r := &s.rows[i]
		actor(&r.actor)
		e.Uint(r.from)
		e.Uint(r.to)
		e.Int(r.sum)
		e.Uint(r.cutTo)
		e.Int(r.cutSum)
		if version == settledVersion {
			e.Uint(r.voidTo)
		}
	}
	e.Array(len(s.entries) * entryFields)
	for i := range s.entries {
		en := &s.entries[i]
		e.String(en.path)
		e.String(en.value)
		e.Uint(uint64(en.stamp))
		actor(&en.dot.Actor)
		e.Uint(en.dot.Counter)
	}
	e.Array(len(s.receipts) * receiptFields)
	for i := range s.receipts {
		r := &s.receipts[i]
		e.Uint(r.request.key)
		e.Uint(uint64(r.request.body))
		e.Uint(uint64(r.stamp))
		actor(&r.dot.Actor)
		e.Uint(r.dot.Counter)
		e.Int(r.amount)
		e.Bool(r.void)
	}
	e.Array(len(s.folded))
	for i := range s.folded {
		actor(&s.folded[i])
	}
	e.Bool(s.hasBase)
	e.Int(s.base)
	return e.Copy()
}

// actors returns the actors that the state names, sorted.
func (s *state) actors() []vclock.Actor {
	actors := make([]vclock.Actor, 0, len(s.rows)+len(s.folded))
	add := func(a *vclock.Actor) {
		if i, found := findActor(actors, a); !found && !a.IsZero() {
			actors = slices.Insert(actors, i, *a)
		}
	}
	for i := range s.rows {
		add(&s.rows[i].actor)
	}
	for i := range s.folded {
		add(&s.folded[i])
	}
	for i := range s.entries {
		add(&s.entries[i].dot.Actor)
	}
	for i := range s.receipts {
		add(&s.receipts[i].dot.Actor)
	}
	return actors
}

// findActor is a binary search with a shortcut for the few actors that most keys have.
func findActor(actors []vclock.Actor, a *vclock.Actor) (int, bool) {
	if len(actors) <= 16 {
		for i := range actors {
			if actors[i].Birth.Rand == a.Birth.Rand && actors[i] == *a {
				return i, true
			}
		}
	}
	return slices.BinarySearchFunc(actors, *a, vclock.Actor.Compare)
}

// decoder reads a state or a change. The first error sticks.
type decoder struct {
	*wire.Decoder
	input   []byte
	text    string // a copy of input, made on demand, of which all strings are parts
	actors  []vclock.Actor
	version int
}

// newDecoder reads the head of a format whose versions run from 1 to latest.
func newDecoder(b []byte, fields, latest int) *decoder {
	d := &decoder{Decoder: wire.NewDecoder(b), input: b}
	d.ArrayOf(fields)
	if v := d.Uint(); 1 <= v && v <= uint64(latest) {
		d.version = int(v)
	}
	d.check(d.version != 0, "unknown version")
	return d
}

func (d *decoder) check(ok bool, reason string) {
	if !ok && d.Err() == nil {
		d.Fail(reason)
	}
}

// string also returns the string's bytes in the input.
func (d *decoder) string() (string, []byte) {
	b := d.Raw(maxChangeBytes)
	if len(b) == 0 {
		return "", nil
	}
	if d.text == "" {
		d.text = string(d.input)
	}
	end := len(d.input) - d.Left()
	return d.text[end-len(b) : end], b
}

func (d *decoder) actor() vclock.Actor {
	if place := d.Count(len(d.actors)); place > 0 {
		return d.actors[place-1]
	}
	return vclock.Actor{}
}

// decodeList reads a list whose items must be in strictly rising order.
func decodeList[T any](d *decoder, fields int, compare func(a, b *T) int, read func(*T)) []T {
	n := d.Array(maxItems * fields)
	d.check(n%fields == 0, "a list ends within an item")
	if n == 0 || d.Err() != nil {
		return nil
	}
	items := make([]T, n/fields)
	for i := 0; i < len(items) && d.Err() == nil; i++ {
		read(&items[i])
		d.check(i == 0 || compare(&items[i-1], &items[i]) < 0, "a list is out of order")
	}
	return items
}

func compareActors(a, b *vclock.Actor) int { return a.Compare(*b) }

// decodeState reads what encode wrote of a state of the type. Errors wrap wire.ErrMalformed.
func decodeState(t Type, b []byte) (s state, err error) {
	d := newDecoder(b, 8, settledVersion)
	if err := d.Err(); err != nil {
		return state{}, err
	}
	d.actors = decodeList(d, actorFields, compareActors, func(a *vclock.Actor) {
		d.Fixed(a.Node[:])
		a.Birth = vclock.Birth{Millis: d.Uint(), Rand: d.Uint()}
	})
	s.rows = decodeList(d, rowFields[d.version], compareRows, func(r *row) {
		*r = row{actor: d.actor(), from: d.Uint(), to: d.Uint(), sum: d.Int(), cutTo: d.Uint(), cutSum: d.Int()}
		if d.version == settledVersion {
			r.voidTo = d.Uint()
		}
		d.check(!r.actor.IsZero() && 0 < r.from && r.from <= r.to && r.cutTo <= r.to, "a row names no writes")
		d.check(r.voidTo == 0 || r.cutTo < r.voidTo && r.voidTo <= r.to, "a row has settled writes that it does not count")
	})
	d.check(d.version == stateVersion || s.hasSettled(), "version 2 without a settled row")
	s.entries = decodeList(d, entryFields, compareEntries, func(e *entry) {
		var value []byte
		e.path, _ = d.string()
		e.value, value = d.string()
		e.stamp, e.dot = vclock.Stamp(d.Uint()), vclock.Dot{Actor: d.actor(), Counter: d.Uint()}
		d.check(t.allowsPath(e.path) && t.allowsValue(value), "an entry does not fit the type")
	})
	s.receipts = decodeList(d, receiptFields, compareReceipts, func(r *receipt) {
		r.request = requestID{key: d.Uint()}
		body := d.Uint()
		d.check(body <= math.MaxUint32, "a receipt's id is too long")
		r.request.body, r.stamp = uint32(body), vclock.Stamp(d.Uint())
		r.dot, r.amount, r.void = vclock.Dot{Actor: d.actor(), Counter: d.Uint()}, d.Int(), d.Bool()
	})
	s.folded = decodeList(d, 1, compareActors, func(a *vclock.Actor) { *a = d.actor() })
	s.hasBase, s.base = d.Bool(), d.Int()
	if err := d.Done(); err != nil {
		return state{}, err
	}
	return s, nil
}

func (t Type) allowsPath(path string) bool {
	switch depth := pathDepth(path); t {
	case Counter:
		return depth == 0
	case Set:
		return depth == 1
	default:
		return 0 < depth && depth <= MaxDepth
	}
}

func (t Type) allowsValue(value []byte) bool {
	switch t {
	case Counter:
		n, err := strconv.ParseInt(string(value), 10, 64)
		return err == nil && abs(n) <= MaxCount
	case Set:
		return len(value) == 0
	default:
		return json.Valid(value)
	}
}

// Encode returns the change's bytes, for another node and for the hash of a request. Two texts that ask for the same change, such
// as patches with other spacing or order, give the same bytes.
func (c Change) Encode() []byte {
	e := wire.NewEncoder()
	defer e.Free()
	e.Array(5)
	e.Uint(changeVersion)
	e.String(string(c.typ))
	e.Uint(uint64(c.op))
	e.Int(c.amount)
	e.Array(len(c.edits) * editFields)
	for _, ed := range c.edits {
		e.String(ed.path)
		e.String(ed.value)
		e.Bool(ed.drop)
	}
	return e.Copy()
}

// DecodeChange reads what Change.Encode wrote. The result does not alias b. Errors wrap wire.ErrMalformed.
func DecodeChange(b []byte) (Change, error) {
	d := newDecoder(b, 5, changeVersion)
	c := Change{typ: Type(d.String(len(Document))), op: op(d.Count(int(opDelete))), amount: d.Int()}
	d.check(c.typ.Valid(), "unknown type")
	d.check(c.amount == 0 || c.typ == Counter && c.op == opUpdate && abs(c.amount) <= MaxCount, "the amount does not fit the change")
	c.edits = decodeList(d, editFields, compareEdits, func(e *edit) {
		var value []byte
		e.path, _ = d.string()
		e.value, value = d.string()
		e.drop = d.Bool()
		d.check(c.typ.allowsPath(e.path) && (e.drop && e.value == "" || !e.drop && c.typ.allowsValue(value)), "an edit does not fit the type")
	})
	if err := d.Done(); err != nil {
		return Change{}, err
	}
	return c, nil
}
