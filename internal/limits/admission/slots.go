package admission

import (
	"context"
	"time"
)

// MaxWaiting is how many requests may wait for a slot, apart from the reserve.
const MaxWaiting = 4096

// Slots bounds the requests that a node holds at once. It is safe for concurrent use.
type Slots struct {
	queue
	limit int
}

// NewSlots returns so many slots, and a reserve of a quarter as many.
func NewSlots(limit int) *Slots {
	s := &Slots{limit: limit}
	s.init(func(own int) bool { return Fits(own, s.used, limit) })
	return s
}

// Fits reports whether a lane that has own of the used places may take one more. Beyond the limit lies a reserve. A lane takes from the
// reserve only while it has less than what is left, so some of the reserve stays for the next lane.
func Fits(own, used, limit int) bool { return used < limit || own < limit+limit/4-used }

// TryEnter takes a slot if that is possible without waiting. Each request that has a slot leaves once.
func (s *Slots) TryEnter(lane Lane) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.tryTake(lane, 1)
}

// Enter waits for a slot. It fails with one of the refusals, or with the context's error when that ends first.
func (s *Slots) Enter(ctx context.Context, lane Lane, c Client) error {
	w, err := s.takeOrJoin(lane)
	if w == nil {
		return err
	}
	return s.wait(ctx, w, c)
}

func (s *Slots) takeOrJoin(lane Lane) (*waiter, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch l := s.lines[lane]; {
	case s.tryTake(lane, 1):
		return nil, nil
	case l == nil && !Fits(0, s.waiting, MaxWaiting):
		return nil, ErrFull
	case l != nil && !Fits(l.waiters.Len(), s.waiting, MaxWaiting):
		if !lane.Bulk {
			l.overflow(time.Now())
		}
		return nil, ErrFull
	}
	return s.join(lane, 1), nil
}

// Leave returns the slot of a request.
func (s *Slots) Leave(lane Lane) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.finish(lane, 1)
}

// Working is how many slots are in use now.
func (s *Slots) Working() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.used
}

// Limit is the number of slots without the reserve.
func (s *Slots) Limit() int { return s.limit }
