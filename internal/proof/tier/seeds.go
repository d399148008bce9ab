package tier

import (
	"fmt"
	"iter"
	"os"
	"strconv"
)

// Seed returns the first seed of every randomized test: DUNLIN_SEED, or 0. It panics if the variable is not a number.
func Seed() uint64 {
	text := os.Getenv("DUNLIN_SEED")
	if text == "" {
		return 0
	}
	seed, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		panic(fmt.Sprintf("DUNLIN_SEED=%s is not a number", text))
	}
	return seed
}

// Full reports whether a costly test should try all its cases. That is so when heavy tests are required, except under the race
// detector, which is ten times as slow.
func Full() bool { return Required("heavy") && !Race }

// Share returns how many of n cases a costly test tries: all if Full, and otherwise an eighth.
func Share(n int) int {
	if Full() {
		return n
	}
	return max(n/8, 1)
}

// Seeds yields the seeds of a costly test: Share(n) of them, from Seed on.
func Seeds(n int) iter.Seq[uint64] { return AllSeeds(Share(n)) }

// AllSeeds yields n seeds, from Seed on.
func AllSeeds(n int) iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		first := Seed()
		for i := range uint64(n) {
			if !yield(first + i) {
				return
			}
		}
	}
}
