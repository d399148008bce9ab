package crdt

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Change is what a client asks of one key: an increment, a change of a set, a merge patch, a whole value or a delete.
// It is immutable. The zero value is not a change.
type Change struct {
	typ    Type
	op     op
	amount int64  // of an increment
	edits  []edit // by path
}

// op is the kind of a change. Its numbers travel between nodes.
type op uint8

const (
	opUpdate op = iota
	opPut
	opDelete
)

// edit sets or drops the entries at one path.
type edit struct {
	path  string
	value string // as in an entry
	drop  bool
}

func compareEdits(a, b *edit) int { return cmp.Compare(a.path, b.path) }

// maxChangeBytes bounds the edits of one change. It is above MaxBytes, so that a value which concurrent writes have made too large
// can be named whole.
const maxChangeBytes = 4 * MaxBytes

// Type returns the type that the change is for.
func (c Change) Type() Type { return c.typ }

// Deletes reports whether the change deletes the key.
func (c Change) Deletes() bool { return c.op == opDelete }

// Replaces reports whether the change is a delete or a whole value.
func (c Change) Replaces() bool { return c.op != opUpdate }

// Removes reports whether the change is meant to remove something: it replaces the value, or drops elements or fields.
func (c Change) Removes() bool {
	return c.Replaces() || slices.ContainsFunc(c.edits, func(e edit) bool { return e.drop })
}

// Delete returns the change that deletes a key of a valid type.
func Delete(t Type) Change { return Change{typ: t, op: opDelete} }

// ParseAdd returns the change that adds a decimal integer, such as "5" or "-2", to a counter. Space around it is ignored, since
// that is what a plus sign in a URL becomes. Errors wrap ErrMalformed or ErrOverflow.
func ParseAdd(amount string) (Change, error) {
	n, err := ParseCount(amount)
	if err != nil {
		return Change{}, err
	}
	return Change{typ: Counter, amount: n}, nil
}

// ParseCount reads a decimal number from -MaxCount to MaxCount. Errors wrap ErrMalformed or ErrOverflow.
func ParseCount(text string) (int64, error) {
	text = strings.TrimSpace(text)
	n, err := strconv.ParseInt(text, 10, 64)
	switch {
	case errors.Is(err, strconv.ErrSyntax):
		return 0, malformed("a counter takes a whole number, such as 5 or -2, not %.64q", text)
	case err != nil || abs(n) > MaxCount:
		return 0, fmt.Errorf("%w: %.64s is not within ±%d", ErrOverflow, text, int64(MaxCount))
	}
	return n, nil
}

// ChangeSet returns the change of a set that first removes and then adds elements. Errors wrap ErrMalformed or ErrTooLarge.
func ChangeSet(add, remove []string) (Change, error) {
	edits, size := make([]edit, 0, len(add)+len(remove)), 0
	all := slices.Concat(add, remove)
	for i, element := range all {
		if !utf8.ValidString(element) {
			return Change{}, malformed("the element %.64q is not UTF-8", element)
		}
		e := edit{path: childPath("", element), drop: i >= len(add)}
		if size += entrySize(e.path, ""); size > maxChangeBytes {
			return Change{}, changeTooLarge(Set, fmt.Sprintf("%d elements with %d bytes", len(all), len(strings.Join(all, ""))))
		}
		edits = append(edits, e)
	}
	// Of the edits of one element the first stays, so an add beats a removal.
	slices.SortStableFunc(edits, func(a, b edit) int { return compareEdits(&a, &b) })
	return Change{typ: Set, edits: slices.CompactFunc(edits, func(a, b edit) bool { return a.path == b.path })}, nil
}

// ParseSetChange reads {"add":[...],"remove":[...]}, of which one field may be missing or null. Errors are those of ChangeSet.
func ParseSetChange(body []byte) (Change, error) {
	const form = `a change of a set is {"add":["a"],"remove":["b"]}`
	v, err := parseJSON(body)
	if err != nil {
		return Change{}, err
	}
	fields, ok := v.(map[string]any)
	if !ok {
		return Change{}, malformed("%s, not %s", form, kindOf(v))
	}
	if len(fields) == 0 {
		return Change{}, malformed("%s, with at least one of the two fields", form)
	}
	lists := map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		if name != "add" && name != "remove" {
			return Change{}, malformed("%s, and has no field %.64q", form, name)
		}
		if fields[name] == nil {
			continue
		}
		if lists[name], err = elementsOf(fields[name], strconv.Quote(name)); err != nil {
			return Change{}, err
		}
	}
	return ChangeSet(lists["add"], lists["remove"])
}

// elementsOf checks that v is an array of strings. what names it in a message.
func elementsOf(v any, what string) ([]string, error) {
	items, ok := v.([]any)
	if !ok {
		return nil, malformed("%s must be an array of strings, not %s", what, kindOf(v))
	}
	elements := make([]string, len(items))
	for i, item := range items {
		if elements[i], ok = item.(string); !ok {
			return nil, malformed("a set holds strings, but element %d of %s is %s", i+1, what, kindOf(item))
		}
	}
	return elements, nil
}

// ParsePatch reads a merge patch (RFC 7396) of a document. It must be an object. Errors wrap ErrMalformed or ErrTooLarge.
func ParsePatch(body []byte) (Change, error) { return parseDocument(body, opUpdate) }

// ParseValue returns the change that replaces a key's value by the JSON that Show would give: an integer, an array of strings or
// an object. Errors wrap ErrMalformed, ErrOverflow or ErrTooLarge.
func ParseValue(t Type, body []byte) (Change, error) {
	switch t {
	case Counter:
		n, err := ParseCount(string(bytes.TrimPrefix(body, byteOrderMark)))
		if err != nil {
			return Change{}, err
		}
		return Change{typ: Counter, op: opPut, edits: []edit{{value: strconv.FormatInt(n, 10)}}}, nil
	case Set:
		v, err := parseJSON(body)
		if err != nil {
			return Change{}, err
		}
		elements, err := elementsOf(v, "the value")
		if err != nil {
			return Change{}, err
		}
		c, err := ChangeSet(elements, nil)
		c.op = opPut
		return c, err
	case Document:
		return parseDocument(body, opPut)
	}
	return Change{}, malformed("%q is not a type", t)
}

func parseDocument(body []byte, op op) (Change, error) {
	v, err := parseJSON(body)
	if err != nil {
		return Change{}, err
	}
	fields, ok := v.(map[string]any)
	if !ok {
		return Change{}, malformed(`a document or a patch is a JSON object, such as {"name":1}, not %s`, kindOf(v))
	}
	f := flattener{keepNulls: op == opPut}
	if !f.flatten("", fields) {
		return Change{}, changeTooLarge(Document, fmt.Sprintf("%d bytes of JSON", len(body)))
	}
	return Change{typ: Document, op: op, edits: f.edits}, nil
}

// flattener turns nested objects into edits, in the order of their paths.
type flattener struct {
	keepNulls bool
	edits     []edit
	size      int // each path repeats its parent's, so the size of the text does not bound this
}

// flatten reports whether the edits stay within maxChangeBytes.
func (f *flattener) flatten(parent string, fields map[string]any) bool {
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		e := edit{path: childPath(parent, name)}
		inner, isObject := fields[name].(map[string]any)
		switch {
		case isObject:
			e.value = object
		case fields[name] == nil && !f.keepNulls:
			e.drop = true
		default:
			e.value = string(appendJSON(nil, fields[name]))
		}
		if f.size += entrySize(e.path, e.value); f.size > maxChangeBytes {
			return false
		}
		f.edits = append(f.edits, e)
		if isObject && !f.flatten(e.path, inner) {
			return false
		}
	}
	return true
}
