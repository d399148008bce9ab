package storage

import (
	"math/rand/v2"

	"github.com/cespare/xxhash/v2"
)

// noise returns n printable bytes that the store cannot compress, so that a value takes its size in the journal. A seed gives the same
// bytes each time.
func noise(seed string, n int) string {
	b, rnd := make([]byte, n), rand.NewPCG(xxhash.Sum64String(seed), 0)
	for i := range b {
		b[i] = '!' + byte(rnd.Uint64()%94)
	}
	return string(b)
}
