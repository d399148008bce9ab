package crdt

import "fmt"

// The limit counts entries, while a user knows JSON. So a refusal gives the size of the JSON, and says how the limit counts.

// item names an entry of the type in a message.
func (t Type) item() string {
	if t == Set {
		return "element"
	}
	return "field"
}

// sizeRule says how a value of the type is counted against a limit, and what to do.
func (t Type) sizeRule(limit int) string {
	counts := "its length plus 13 bytes"
	if t == Document {
		counts = "its value, its name, the names of the objects around it, and about 13 bytes"
	}
	return fmt.Sprintf("the limit is %d KiB, where each %s counts for %s; spread the data over several keys", limit>>10, t.item(), counts)
}

// tooLarge returns the refusal of a state whose size is above the limit.
func (s *state) tooLarge(t Type, limit int) error {
	items := 0
	for i := range s.entries {
		if i == 0 || s.entries[i].path != s.entries[i-1].path {
			items++
		}
	}
	plural := "s"
	if items == 1 {
		plural = ""
	}
	text := int64(len(s.appendJSON(nil, t)))
	return fmt.Errorf("%w: the %s would be %d bytes of JSON with %d %s%s, and only about %d bytes of such JSON fit: %s",
		ErrTooLarge, t, text, items, t.item(), plural, text*int64(limit)/int64(s.size()), t.sizeRule(limit))
}

// changeTooLarge returns the refusal of a change that is above maxChangeBytes. request describes its size.
func changeTooLarge(t Type, request string) error {
	return fmt.Errorf("%w: the request has %s, which is more than a %s holds: %s", ErrTooLarge, request, t, t.sizeRule(MaxBytes))
}
