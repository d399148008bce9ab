package admission

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

var hog, quiet = Lane{Bucket: "hog"}, Lane{Bucket: "quiet"}

func takeAll(s *Slots, lane Lane) (n int) {
	for s.TryEnter(lane) {
		n++
	}
	return n
}

func TestEachFurtherLaneGetsHalfOfTheReserve(t *testing.T) {
	s := NewSlots(1024)
	got := []int{takeAll(s, hog), takeAll(s, quiet), takeAll(s, Lane{}), takeAll(s, hog)}
	if !slices.Equal(got, []int{1024, 128, 64, 0}) {
		t.Errorf("slots by lane: %v; %d in all", got, s.Working())
	}
}

func TestLanesTakeTurnsAndKeepTheirOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := NewSlots(1)
		s.TryEnter(Lane{})
		var order []int
		for i, lane := range []Lane{hog, hog, hog, hog, quiet, quiet} {
			go func() {
				_ = s.Enter(t.Context(), lane, Client{})
				order = append(order, i)
				time.Sleep(time.Millisecond)
				s.Leave(lane)
			}()
			time.Sleep(time.Millisecond)
		}
		s.Leave(Lane{})
		time.Sleep(time.Second)
		if s.Working() != 0 || !slices.Equal(order, []int{0, 4, 1, 5, 2, 3}) {
			t.Errorf("order %v; %d slots in use", order, s.Working())
		}
	})
}

func TestAFullLineLeavesRoomForOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := NewSlots(1)
		takeAll(s, hog)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		for range MaxWaiting {
			go s.Enter(ctx, hog, Client{})
		}
		synctest.Wait()
		if err := s.Enter(ctx, hog, Client{}); !errors.Is(err, ErrFull) || s.Waiting() != MaxWaiting {
			t.Errorf("the full lane: %v, with %d waiters", err, s.Waiting())
		}
		if err := s.Enter(ctx, quiet, Client{}); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("another lane: %v", err)
		}
		synctest.Wait()
		if s.Leave(hog); s.Waiting()+s.Working()+len(s.lines)+len(s.usedBy) != 0 {
			t.Errorf("left over: %v, %v", s.lines, s.usedBy)
		}
	})
}
