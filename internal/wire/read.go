package wire

import "io"

const (
	// firstRead is what ReadDeclared allocates before any byte has arrived.
	firstRead = 64 << 10
	// readGrowth bounds what ReadDeclared allocates later, as a multiple of what has arrived. It is large, so that a value of 1 MiB
	// is allocated once and hardly copied.
	readGrowth = 17
)

// ReadDeclared reads the n bytes that a sender has declared. A sender that declares much and sends nothing costs little memory.
// If r ends early, the error is io.ErrUnexpectedEOF.
func ReadDeclared(r io.Reader, n int) ([]byte, error) {
	b := make([]byte, min(n, firstRead))
	for have := 0; ; {
		if _, err := io.ReadFull(r, b[have:]); err == io.EOF {
			return nil, io.ErrUnexpectedEOF
		} else if err != nil {
			return nil, err
		}
		if have = len(b); have == n {
			return b, nil
		}
		grown := make([]byte, min(int64(n), int64(have)*readGrowth))
		copy(grown, b)
		b = grown
	}
}
