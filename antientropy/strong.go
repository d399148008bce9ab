package antientropy

import (
	"time"

	"github.com/dunlindb/dunlin/internal/model/register"
	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/ring"
)

// A lost copy of a strong key may have given a vote that a coordinator still counts. The accept may reach the other primaries
// only after they were asked. So healing begins when no such vote counts any more (rule 11 in internal/kv/strong/DESIGN.md).

// tooSoonToHeal reports whether a queued record has to wait.
func (s *Syncer) tooSoonToHeal(e *ring.Epochs, queued replica.Key) bool {
	return e.Newest().Strong(queued.Bucket) && s.heals.waited(queued) < register.HealAfter
}

// tooSoonToClear reports whether an exchange that begins now must not count against a mark. A whole store is found damaged
// only at a start.
func (s *Syncer) tooSoonToClear(e *ring.Epochs, mark replica.Mark) bool {
	return mark&replica.MarkDamaged != 0 && e.Newest().HasStrong() && time.Since(s.began) < register.HealAfter
}
