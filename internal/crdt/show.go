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
// If a type has a live sibling, all its siblings, tombstones included, become one. That one has the sorted JSON as its value,
// "application/json" as its content type, and the latest stamp and expiry. Its dot changes whenever the joined siblings do, so it
// serves for an ETag. Other typed tombstones lose their value and content type. Plain siblings, and those that do not decode, stay
// as they are. An object without typed siblings is returned as it is, at no cost.
func Show(o vclock.Object, now int64) vclock.Object {
	if !Typed(o) {
		return o
	}
	o.Siblings = slices.Clone(o.Siblings)
	for _, t := range types {
		s, joined := gather(o, t, now)
		if !slices.ContainsFunc(joined, func(i int) bool { return !o.Siblings[i].Deleted }) {
			continue
		}
		shown := summarize(o.Siblings, joined)
		shown.Value, shown.ContentType = s.appendJSON(nil, t), "application/json"
		o.Siblings[joined[0]] = shown
		for _, i := range slices.Backward(joined[1:]) {
			o.Siblings = slices.Delete(o.Siblings, i, i+1)
		}
	}
	for i := range o.Siblings {
		if s := &o.Siblings[i]; s.Deleted && TypeOf(s.ContentType) != "" {
			s.Value, s.ContentType = nil, ""
		}
	}
	return o
}

// summarize returns the sibling, without a value, that stands for the joined ones.
func summarize(siblings []vclock.Sibling, joined []int) vclock.Sibling {
	if len(joined) == 1 {
		return siblings[joined[0]]
	}
	var out vclock.Sibling
	var dots []byte
	lasts := false
	for _, i := range joined {
		s := &siblings[i]
		dots = append(append(dots, s.Dot.String()...), ' ')
		out.Stamp = max(out.Stamp, s.Stamp)
		if !s.Deleted {
			out.Expiry, lasts = max(out.Expiry, s.Expiry), lasts || s.Expiry == 0
		}
	}
	if lasts {
		out.Expiry = 0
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
