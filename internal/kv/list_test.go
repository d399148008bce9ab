package kv

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/coordinator"
	"github.com/dunlindb/dunlin/internal/model/quorum"
	"github.com/dunlindb/dunlin/internal/model/session"
)

// panicking is a coordinator whose reads panic.
type panicking struct{ oneCopy }

func (panicking) Get(context.Context, coordinator.GetRequest) (coordinator.GetResult, error) {
	panic("broken")
}

// A panic in a reader's goroutine would end the process.
func TestAListingPanicsInItsCaller(t *testing.T) {
	w := newWorld(t)
	defer func() {
		if v := fmt.Sprint(recover()); !strings.Contains(v, "broken") {
			t.Errorf("recovered %q", v)
		}
	}()
	_, _ = New(panicking{oneCopy{w}}, Options{}).List(t.Context(), Listing{Target: w.target, Limit: 1, Values: true})
}

// A bucket's n is raised to 5, and one of the five has acknowledged the session's write. The listing begins while reads go by the old n, and
// the coordinator comes to list by the new one.
func TestAListingInASessionHearsAllOfAHigherN(t *testing.T) {
	s := &session.Session{Names: []session.Name{{Late: 4}}}
	for n, level := range map[int]int{1: quorum.Majority, 2: quorum.Majority, 3: 3} {
		r := quorum.Resolved{Count: n, Level: level}
		if got := listQuorum(s, r, n); got.Level != quorum.All {
			t.Errorf("old n %d, asked %+v: lists with %+v, which is 3 of 5", n, r, got)
		}
	}
}
