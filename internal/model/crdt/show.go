package crdt

import (
	"crypto/sha256"
	"slices"
	"strconv"
	"strings"

	"github.com/dunlindb/dunlin/vclock"
)

// Show returns o as clients see it at now (Unix milliseconds). The result is for Object.Answer only: never store it.
//
// If a type has a value, all its siblings, tombstones included, become one. That one has the sorted JSON as its value,
// "application/json" as its content type, the latest stamp, and the key's expiry. Its dot changes whenever the joined siblings do, so
// it serves for an ETag. It is a tombstone if the other siblings hold only attempts of requests that a delete has removed.
// Of an expired key, only the tombstones stay. Typed tombstones lose their value and content type.
// Plain siblings, and those that do not decode, stay as they are. An object without typed siblings is returned as it is, at no cost.
func Show(o vclock.Object, now int64) vclock.Object {
	if !Typed(o) {
		return o
	}
	for _, t := range types {
		if slices.ContainsFunc(o.Siblings, func(s vclock.Sibling) bool { return TypeOf(s.ContentType) == t }) {
			k := gather(o, t, now, false)
			o.Siblings = append(k.show(t), k.others...)
		}
	}
	for i := range o.Siblings {
		if s := &o.Siblings[i]; s.Deleted && TypeOf(s.ContentType) != "" {
			s.Value, s.ContentType = nil, ""
		}
	}
	return o
}

// show returns the siblings that stand for the joined ones.
func (k *key) show(t Type) (shown []vclock.Sibling) {
	if !slices.ContainsFunc(k.joined, func(p part) bool { return !p.Deleted }) {
		for _, p := range k.joined {
			shown = append(shown, *p.Sibling)
		}
		return shown
	}
	one := summarize(k.joined)
	if one.Expiry, one.Deleted = latestExpiry(k.values), len(k.values) == 0; !one.Deleted {
		k.dropStranded()
		one.Value, one.ContentType = k.appendJSON(nil, t), "application/json"
	}
	return []vclock.Sibling{one}
}

// summarize returns a sibling whose dot and stamp stand for the joined ones.
func summarize(joined []part) vclock.Sibling {
	if len(joined) == 1 {
		return *joined[0].Sibling
	}
	var out vclock.Sibling
	var dots []byte
	for _, p := range slices.SortedFunc(slices.Values(joined), func(a, b part) int { return a.Dot.Compare(b.Dot) }) {
		dots = append(append(dots, p.Dot.String()...), ' ')
		out.Stamp = max(out.Stamp, p.Stamp)
	}
	sum := sha256.Sum256(dots)
	out.Dot = vclock.Dot{Actor: vclock.Actor{Node: [16]byte(sum[:])}, Counter: 1}
	return out
}

func (s *state) appendJSON(b []byte, t Type) []byte {
	switch t {
	case Counter:
		return strconv.AppendInt(b, s.count(), 10)
	case Set:
		b = append(slices.Grow(b, s.size()), '[')
		for i := range s.entries {
			if i == 0 || s.entries[i].path != s.entries[i-1].path {
				name, _ := childName("", s.entries[i].path)
				b = appendString(appendComma(b), name)
			}
		}
		return append(b, ']')
	}
	b, _ = appendObject(slices.Grow(b, s.size()), "", s.entries)
	return b
}

// appendObject renders the object at parent from the first entries, which are below it, and returns the entries that follow.
func appendObject(b []byte, parent string, entries []entry) ([]byte, []entry) {
	b = append(b, '{')
	for len(entries) > 0 && strings.HasPrefix(entries[0].path, parent) {
		path, value := entries[0].path, ""
		for ; len(entries) > 0 && entries[0].path == path; entries = entries[1:] {
			if value != object { // an object wins, else the last entry
				value = entries[0].value
			}
		}
		name, isChild := childName(parent, path)
		if !isChild {
			continue
		}
		b = append(appendString(appendComma(b), name), ':')
		if value == object {
			b, entries = appendObject(b, path, entries)
		} else {
			b = append(b, value...)
		}
	}
	return append(b, '}'), entries
}
