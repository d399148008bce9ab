package bulk

import (
	"bytes"
	"fmt"
	"iter"
	"strings"
)

// members yields the names and values of valid JSON, if it is an object.
func members(valid []byte) iter.Seq2[string, []byte] {
	return func(yield func(string, []byte) bool) {
		if len(valid) == 0 || valid[0] != '{' {
			return
		}
		name, named := "", false
		for item := range items(valid) {
			if named = !named; named {
				text, _, _ := scalarText(item) // a name that is no text matches no field
				name = string(text)
			} else if !yield(name, item) {
				return
			}
		}
	}
}

// lookUp returns the field of an object that a path such as Item.id.S names, or nil. A name that has dots itself takes
// precedence over a nested field.
func lookUp(object []byte, path string) (found []byte) {
	for name, value := range members(object) {
		if name == path {
			return value
		}
		if rest, within := strings.CutPrefix(path, name+"."); within && found == nil {
			found = lookUp(value, rest)
		}
	}
	return found
}

// findKey returns advice for a record that has its key one level further down, or "".
func (s *source) findKey(record []byte) string {
	for name, value := range members(record) {
		if lookUp(value, s.KeyField) != nil {
			return fmt.Sprintf("; give --key-field '%s.%s'", shorten(name), s.KeyField)
		}
		for first := range items(value) {
			if value[0] == '[' && s.Records == "" && lookUp(first, s.KeyField) != nil {
				return fmt.Sprintf("; if the list %q holds the records, give --records '%[1]s'", shorten(name))
			}
			break
		}
	}
	return ""
}

// noteKey leaves a note of a key that is an object or a list. Other stores wrap keys with their types, as in {"$oid":"5f1d"} or {"S":"a"}.
func (s *source) noteKey(key []byte) {
	if len(key) == 0 || key[0] != '{' && key[0] != '[' || s.noted["key"] {
		return
	}
	inner, count := "", 0
	for name := range members(key) {
		inner, count = name, count+1
	}
	advice := "a dot in --key-field names a field within a field"
	if count == 1 {
		advice = fmt.Sprintf("for plain keys, give --key-field '%s.%s'", s.KeyField, shorten(inner))
	}
	s.note("key", "the keys are JSON text, such as %s; %s", shorten(key), advice)
}

// unwrapped returns the field above a path such as _id.$oid. MongoDB wraps only some types, and one collection may mix them.
func unwrapped(path string) string {
	field, _, _ := strings.Cut(path, ".$")
	return field
}

// lookUpOtherType returns the key of a record whose id has another type than path names, or nil.
func lookUpOtherType(object []byte, path string) []byte {
	id := lookUp(object, unwrapped(path))
	for name, value := range members(id) {
		if strings.HasPrefix(name, "$number") {
			return value
		}
		return nil
	}
	return id
}

// hasField reports whether JSON text may have the field that path names.
func hasField(text []byte, path string) bool {
	for {
		if bytes.Contains(text, appendString(nil, []byte(path))) {
			return true
		}
		var nested bool
		if _, path, nested = strings.Cut(path, "."); !nested {
			return false
		}
	}
}
