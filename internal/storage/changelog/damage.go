package changelog

import "context"

// passDamage raises the horizon above an entry that cannot be read, and seems to have the given number. id is that of the log then.
//
// The log begins anew if the number itself is damaged, or if followers that have passed the entry may need its repetition.
func (s *Set) passDamage(ctx context.Context, l *log, id, number uint64) error {
	h := s.headOf(l)
	if h.ID != id || s.of(l.bucket) != l {
		return nil
	}
	s.deps.Log.Warn("an entry in the log of a bucket's changes cannot be read, so followers that need it start over; check the disk",
		"op", "changes", "bucket", l.bucket)
	if number > 0 && number <= h.Last && !h.Again.pending() && !h.Owed.pending() {
		s.change(l, func(h *head) { h.Horizon, h.HorizonTime = max(h.Horizon, number), s.now() })
		return s.save()
	}
	if err := s.deps.Vouch(false); err != nil { // the stored head will not find later entries
		return err
	}
	err := s.deps.Exclusive(ctx, func() {
		s.change(l, func(h *head) { h.abandon(s.deps.Random(), s.deps.Random(), s.now()) })
	})
	if err != nil {
		return err
	}
	s.sweepFrom = []byte{SpaceEntry}
	return s.save()
}
