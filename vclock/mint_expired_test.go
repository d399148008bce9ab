package vclock

import (
	"errors"
	"strings"
	"testing"
)

// A cache writes a key without a context each time its value has expired. The refusal names the expired values, and its advice works.
func TestARefusalNamesExpiredValues(t *testing.T) {
	for want, size := range map[error]int{ErrSiblings: 1, ErrBytes: 1 << 20} {
		m := Minter{Node: [16]byte{1}, Incarnation: 1, Now: 1 << 40, Limits: DefaultLimits(1 << 20), Birth: func() Birth { return Birth{Millis: 1} }}
		var cur Record
		write := func(c Context) error {
			m.Now += 20
			out, err := m.Mint(cur, Write{Value: make([]byte, size), Expiry: m.Now + 10, Context: c})
			if err == nil {
				cur = out.Record
			}
			return err
		}
		var err error
		for i := 0; err == nil && i < 120; i++ {
			err = write(Context{})
		}
		if !errors.Is(err, want) || !strings.Contains(err.Error(), "expired values count for 60 minutes") {
			t.Fatalf("got %v, want %v with the expired values", err, want)
		}
		if err := write(cur.Answer(m.Now+20, false).Context); err != nil || len(cur.Siblings) != 1 {
			t.Errorf("with the context of a read: %d siblings, %v", len(cur.Siblings), err)
		}
	}
}
