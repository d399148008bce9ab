package web

import (
	"errors"
	"fmt"

	"github.com/dunlindb/dunlin/internal/model/quorum"
)

// Replicas are the replicas of a key, among which r and w choose.
type Replicas struct {
	N int // in all regions together
	// Regional: the members are in several regions, so messages offer the words local and each.
	Regional bool
}

// ParseQuorum returns the level in s, the value of the parameter name, such as r or w. Its errors are worded for a client.
func (r Replicas) ParseQuorum(name, s string) (int, error) {
	level, err := quorum.Parse(name, s, r.N)
	switch {
	case errors.Is(err, quorum.ErrReadEach):
		return 0, fmt.Errorf("%w; a read with r=local sees every write that had w=each, and r=all hears every region", err)
	case errors.Is(err, quorum.ErrSyntax):
		return 0, fmt.Errorf("%q is %w; use 1 to %d, %s", Shorten(s), err, r.N, r.Words(name))
	case err != nil:
		return 0, fmt.Errorf("%s is out of range: a key has N=%d replicas; use 1 to %d, %s", Shorten(s), r.N, r.N, r.Words(name))
	}
	return level, nil
}

// Words lists the words that a message offers for the parameter name.
func (r Replicas) Words(name string) string {
	switch {
	case !r.Regional:
		return "one, quorum or all"
	case quorum.OfRead(name):
		return "one, local, quorum or all"
	}
	return "one, local, each, quorum or all"
}
