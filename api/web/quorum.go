package web

import (
	"errors"
	"fmt"
	"strings"
)

// Replicas are the replicas of a key, among which r and w choose.
type Replicas struct {
	N int // in all regions together
	// Regional: the members are in several regions, so messages offer the words local and each.
	Regional bool
}

var errReadEach = errors.New("each is only for writes; a read with r=local sees every write that had w=each, and r=all hears every region")

// ParseQuorum reads s, the value of the parameter name, which is r or w. It is a number from 1 to N, or a word. For local and each, the
// result is what they mean in a single region.
func (r Replicas) ParseQuorum(name, s string) (int, error) {
	switch strings.ToLower(s) {
	case "one":
		return 1, nil
	case "quorum", "local":
		return r.N/2 + 1, nil
	case "each":
		if name == "r" {
			return 0, errReadEach
		}
		return r.N/2 + 1, nil
	case "all":
		return r.N, nil
	}
	k, err := decimal(s)
	switch {
	case err != nil:
		return 0, fmt.Errorf("%q is no number of replicas; use 1 to %d, %s", Shorten(s), r.N, r.Words(name))
	case k < 1 || k > r.N:
		return 0, fmt.Errorf("%s is out of range: a key has N=%d replicas; use 1 to %d, %s", Shorten(s), r.N, r.N, r.Words(name))
	}
	return k, nil
}

// Words lists the words that a message offers for the parameter name.
func (r Replicas) Words(name string) string {
	switch {
	case !r.Regional:
		return "one, quorum or all"
	case name == "r":
		return "one, local, quorum or all"
	}
	return "one, local, each, quorum or all"
}
