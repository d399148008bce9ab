package changelog

import "time"

// warnEvery is the least time between two warnings that a log was trimmed for room.
const warnEvery = time.Hour

// Sizes returns about how many bytes the log of each bucket takes.
func (s *Set) Sizes() map[string]int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	sizes := make(map[string]int64)
	for bucket, l := range *s.logs.Load() {
		sizes[bucket] = l.Bytes
	}
	return sizes
}

// CheckRoom makes the logs trim themselves now, if they exceed Deps.Room.
func (s *Set) CheckRoom() {
	if s.crowded() {
		s.rouse()
	}
}

func (s *Set) crowded() bool { return s.Stats().Bytes > s.deps.Room() }

// excess returns how many bytes a log must give up for room. A log within an equal share of the room gives up nothing.
func (s *Set) excess(h *head) int64 {
	all, room := s.Stats(), s.deps.Room()
	return min(all.Bytes-room, h.Bytes-room/int64(max(all.Logs, 1)))
}

func (s *Set) warnOfRoom(l *log) {
	if time.Since(l.warned) >= warnEvery {
		l.warned = time.Now()
		s.deps.Log.Warn("the disk is nearly full, so the node trims a log of changes early, and slow followers start over; make room",
			"op", "changes", "bucket", l.bucket, "bytes", s.headOf(l).Bytes)
	}
}
