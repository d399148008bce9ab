package buckets

import (
	"errors"
	"fmt"
	"time"

	"github.com/dunlindb/dunlin/internal/catalog/spread"
	"github.com/dunlindb/dunlin/internal/model/quorum"
	"github.com/dunlindb/dunlin/ring"
)

// Errors of Set: nothing was changed.
var (
	// ErrInvalid: a property or the bucket's name is not valid.
	ErrInvalid = errors.New("invalid bucket property")
	// ErrTooMany: MaxBuckets have properties already.
	ErrTooMany = errors.New("too many buckets with properties")
)

// InvalidError names the property at fault. It wraps ErrInvalid.
type InvalidError struct{ Property, Reason string }

// Error gives property and reason.
func (e *InvalidError) Error() string { return e.Property + ": " + e.Reason }

// Unwrap makes errors.Is match ErrInvalid.
func (e *InvalidError) Unwrap() error { return ErrInvalid }

// apply returns p changed by the patch, or an *InvalidError.
func (c Patch) apply(p Properties) (Properties, error) {
	for _, x := range properties {
		if err := x.apply(x.name, c, &p); err != nil {
			return p, err
		}
	}
	return p, p.checkType()
}

// checkType returns an *InvalidError if the type is unknown, or does not go with the other properties.
func (p Properties) checkType() error {
	switch {
	case p.Type == "":
		return nil
	case !p.Type.Valid():
		return &InvalidError{"type", fmt.Sprintf("%.64q is no type; use counter, set or document, or null for none", p.Type)}
	case p.LastWriteWins:
		reason := fmt.Sprintf("a %s merges concurrent writes, and conflict=lww drops them; set one of the two to null", p.Type)
		return &InvalidError{"type", reason}
	}
	return nil
}

func anyValue[T any](_ string, value T) (T, error) { return value, nil }

func isLWW(name, policy string) (bool, error) {
	if policy != "" && policy != Siblings && policy != LWW {
		return false, &InvalidError{name, fmt.Sprintf("%q is no policy; use %s or %s", policy, Siblings, LWW)}
	}
	return policy == LWW, nil
}

// between returns the check of a duration that may also be 0. The check rounds down to milliseconds.
func between(least, most time.Duration) func(string, time.Duration) (time.Duration, error) {
	return func(name string, d time.Duration) (time.Duration, error) {
		if d != 0 && (d < least || d > most) {
			return 0, &InvalidError{name, fmt.Sprintf("%s is out of range; use %s to %s", d, least, most)}
		}
		return d.Truncate(time.Millisecond), nil
	}
}

func validSize(name string, size int64) (int64, error) {
	if size < 0 {
		return 0, &InvalidError{name, "a size cannot be negative"}
	}
	return size, nil
}

// storedQuorum checks and normalises r or w, which may be empty. The caller checks whether a number fits N, which belongs to the layout.
func storedQuorum(name, s string) (string, error) {
	stored, err := quorum.Canonical(name, s, ring.MaxN)
	switch {
	case err == nil || s == "":
		return stored, nil
	case errors.Is(err, quorum.ErrReadEach):
		return "", &InvalidError{name, err.Error() + "; use local"}
	}
	return "", &InvalidError{name, fmt.Sprintf("%q is no number of replicas; use 1 to %d, one, quorum or all", s, ring.MaxN)}
}

// CheckName returns an *InvalidError unless s can be a bucket's name: 1 to MaxName bytes of A-Z a-z 0-9 . _ -
func CheckName(s string) error {
	if err := spread.CheckName(s); err != nil {
		return &InvalidError{"bucket", err.Error()}
	}
	return nil
}
