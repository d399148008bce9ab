package crdt

import "github.com/dunlindb/dunlin/vclock"

// Canonical returns the JSON that a key shows after a PUT of body, and what that value counts for against MaxBytes.
// Errors are those of ParseValue.
func Canonical(t Type, body []byte) (shown []byte, size int, err error) {
	c, err := ParseValue(t, body)
	if err != nil {
		return nil, 0, err
	}
	var s state
	s.change(c, vclock.Dot{Counter: 1}, 0)
	return s.appendJSON(nil, t), s.size(), nil
}
