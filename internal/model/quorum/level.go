// Package quorum parses the values of r and w, and resolves them to numbers of replicas. It is pure.
//
// A level is an int: a number of replicas, or one of the words below. Requests carry the word, and each live ring resolves it
// by itself. While members or a bucket's n change, a key has different numbers of replicas in these rings, and a write
// needs a majority, or all, in each of them.
//
//   - Parse reads a level.
//   - Replicas says what a level means for a bucket now, so that a request can be checked before it runs.
//   - Origin chooses the primaries of a partition that count for a request, and how many of them it needs.
package quorum

import (
	"errors"
	"strconv"
	"strings"
)

// The levels that are words. Their numbers travel between nodes, and never change.
const (
	// Majority is more than half of the replicas. Clients call it quorum.
	Majority = -1
	// All is every replica.
	All = -2
	// AsW is a level of dw: as many as w.
	AsW = -3
	// Local is a majority of the primaries in the asked node's region, or of all if a ring has none there.
	Local = -4
	// Each is a majority of the primaries in every region that has some.
	Each = -5
)

var words = map[string]int{"one": 1, "quorum": Majority, "all": All, "local": Local, "each": Each}

// The errors of Parse. The caller words the advice, which differs for a flag, a property and a request.
var (
	ErrSyntax   = errors.New("no number of replicas")
	ErrZero     = errors.New("less than 1")
	ErrTooMany  = errors.New("more than N")
	ErrReadEach = errors.New("each is only for writes")
)

// Parse returns the level that s names: a word in any case, or a decimal number from 1 to n. name is that of the parameter.
func Parse(name, s string, n int) (int, error) {
	if level, isWord := words[strings.ToLower(s)]; isWord {
		if level == Each && OfRead(name) {
			return 0, ErrReadEach
		}
		return level, nil
	}
	number, err := strconv.ParseUint(s, 10, 31)
	switch {
	case err != nil:
		return 0, ErrSyntax
	case number == 0:
		return 0, ErrZero
	case int(number) > n:
		return 0, ErrTooMany
	}
	return int(number), nil
}

// OfRead reports whether the parameter name counts the replicas of a read.
func OfRead(name string) bool { return name == "r" || name == "pr" }

// IsWord reports whether s names a level by a word.
func IsWord(s string) bool { return words[strings.ToLower(s)] != 0 }

// Canonical is Parse for a value that is stored as text. It returns a word in lower case, or a number without leading zeros.
func Canonical(name, s string, n int) (string, error) {
	if _, err := Parse(name, s, n); err != nil {
		return "", err
	}
	return strings.TrimLeft(strings.ToLower(s), "0"), nil
}

// NamesRegions reports whether s is local or each.
func NamesRegions(s string) bool { return byRegion(words[strings.ToLower(s)]) }

// WithoutRegions returns what s means in a single region.
func WithoutRegions(s string) string {
	if NamesRegions(s) {
		return "quorum"
	}
	return s
}

// NamesMajority reports whether s is quorum or local.
func NamesMajority(s string) bool {
	level := words[strings.ToLower(s)]
	return level == Majority || level == Local
}

// byRegion reports whether a level counts the primaries of each region apart.
func byRegion(level int) bool { return level == Local || level == Each }

// Count returns how many of n replicas a level asks for. A number above n is n, because a ring has no more.
// For Local and Each, the n replicas are those of one region.
func Count(level, n int) int {
	switch level {
	case Majority, Local, Each:
		return n/2 + 1
	case All:
		return n
	}
	return min(level, n)
}
