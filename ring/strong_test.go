package ring

import (
	"errors"
	"fmt"
	"slices"
	"testing"
)

func strongLayout() Layout {
	l := fullLayout()
	l.Strong = []string{"bank", "locks"}
	return l
}

func TestABucketStaysStrong(t *testing.T) {
	first := sampleLayout()
	next, err := first.Next(Change{Strong: []string{"locks", "bank", "locks"}})
	if err != nil {
		t.Fatal(err)
	}
	back, err := next.Back(first)
	if err != nil {
		t.Fatal(err)
	}
	later, err := back.Next(Change{Strong: []string{"cash"}})
	if err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(back.Strong, []string{"bank", "locks"}) || !slices.Equal(later.Strong, []string{"bank", "cash", "locks"}) {
		t.Errorf("after a cancellation: %q; later: %q", back.Strong, later.Strong)
	}
	before, _ := New(first, first.N)
	after, _ := New(next, next.N)
	if before.HasStrong() || before.Strong("bank") || !after.HasStrong() || !after.Strong("bank") || after.Strong("ban") {
		t.Error("the rings name other strong buckets than their layouts")
	}
	if moved := Moved(before, after); moved != 0 {
		t.Errorf("%d replicas move", moved)
	}
}

func TestInvalidStrongBuckets(t *testing.T) {
	var many []string
	for i := range MaxStrong + 1 {
		many = append(many, fmt.Sprintf("%04d", i))
	}
	for _, names := range [][]string{{""}, {"a\x00"}, {"b", "a"}, {"a", "a"}, many} {
		l := sampleLayout()
		l.Strong = names
		if err := l.Validate(); !errors.Is(err, ErrInvalid) {
			t.Errorf("%.20q: %v", names[0], err)
		}
		if _, err := DecodeLayout(l.Encode()); err == nil {
			t.Errorf("%.20q is decoded", names[0])
		}
	}
}
