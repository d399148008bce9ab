package wire

import (
	"bytes"
	"errors"
	"io"
	"testing"
)

func TestReadDeclared(t *testing.T) {
	const second = firstRead * readGrowth
	for n, allocations := range map[int]float64{1: 1, firstRead: 1, firstRead + 1: 2, 1<<20 + 1000: 2, second: 2, second + 1: 3} {
		sent := bytes.Repeat([]byte("abcdefg"), n/7+2)
		r := bytes.NewReader(nil)
		got := testing.AllocsPerRun(3, func() {
			r.Reset(sent)
			if b, err := ReadDeclared(r, n); err != nil || !bytes.Equal(b, sent[:n]) || r.Len() != len(sent)-n {
				t.Errorf("%d bytes: read %d, %v", n, len(b), err)
			}
		})
		if got > allocations {
			t.Errorf("%d bytes: %v allocations, want %v", n, got, allocations)
		}
		if _, err := ReadDeclared(bytes.NewReader(sent[:n-1]), n); !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("%d bytes, one missing: %v", n, err)
		}
	}
}
