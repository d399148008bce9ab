package kv

import (
	"slices"
	"time"

	"github.com/dunlindb/dunlin/coordinator"
)

// Conditions say what a key must be for a write to be done. The zero value always holds.
type Conditions struct {
	Match           *Versions // the key has one of these versions; nil: not given
	NoneMatch       *Versions // the key has none of these versions; nil: not given
	UnmodifiedSince time.Time // the key was last written in this second or before; zero: not given. Match takes precedence
}

// Versions is a set of values of View.Version.
type Versions struct {
	Any  bool
	List []string
}

// contain reports whether the key has a value, and its version is in the set.
func (s *Versions) contain(v View) bool {
	return v.Found() && (s.Any || slices.Contains(s.List, v.Version))
}

// Given reports whether there is any condition.
func (c Conditions) Given() bool {
	return c.Match != nil || c.NoneMatch != nil || !c.UnmodifiedSince.IsZero()
}

// Unchanged reports whether Match and UnmodifiedSince hold.
func (c Conditions) Unchanged(v View) bool {
	if c.Match != nil {
		return c.Match.contain(v)
	}
	return c.UnmodifiedSince.IsZero() || !v.LastModified().Time().Truncate(time.Second).After(c.UnmodifiedSince)
}

// check returns a *ConditionError unless all conditions hold for v, the view of a read.
func (c Conditions) check(v View, read coordinator.GetResult) error {
	if c.Unchanged(v) && (c.NoneMatch == nil || !c.NoneMatch.contain(v)) {
		return nil
	}
	return &ConditionError{Acks: read.Acks, N: read.N, Siblings: len(v.Live)}
}
