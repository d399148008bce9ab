package spread

import "fmt"

// MaxName is the length of a name in bytes.
const MaxName = 128

// CheckName returns an error unless s can be the name of a record: 1 to MaxName bytes of A-Z a-z 0-9 . _ -
func CheckName(s string) error {
	if len(s) < 1 || len(s) > MaxName {
		return fmt.Errorf("%d bytes long; use 1 to %d", len(s), MaxName)
	}
	for i := range len(s) {
		c := s[i]
		switch {
		case 'a' <= c && c <= 'z', 'A' <= c && c <= 'Z', '0' <= c && c <= '9', c == '.', c == '_', c == '-':
		default:
			return fmt.Errorf("%q has other characters than A-Z a-z 0-9 . _ -", s)
		}
	}
	return nil
}
