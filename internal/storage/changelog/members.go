package changelog

import (
	"context"
	"slices"

	"github.com/dunlindb/dunlin/ring"
)

// Epochs tells the logs about the live epochs.
type Epochs struct {
	Oldest, Newest uint64
	Members        []Member // of all live epochs
	// Placement must not block.
	Placement func(bucket string) Placement
}

// Member is a node whose log followers read.
type Member struct {
	ID      ring.NodeID `json:"id"`
	Near    bool        `json:"near,omitempty"` // it is in this node's region
	Removed bool        `json:"removed,omitempty"`
}

// Placement is where the live epochs put the copies of a bucket.
type Placement struct {
	// Filling are the slices of the hash space with which this node is being filled.
	Filling []int
	// SingleNear and SingleAll are the oldest live epochs with one copy in this node's region, and in all regions; 0: none.
	SingleNear, SingleAll uint64
	// Absent: a live epoch has no copies in this node's region.
	Absent bool
}

// membership is the part of a head that follows the epochs.
type membership struct {
	Oldest  uint64   `json:"oldest"` // 0: the log has not heard of any epoch
	Newest  uint64   `json:"newest"`
	Members []Member `json:"members"`
	Near    scope    `json:"near"`
	All     scope    `json:"all"`
	// Again is what the log repeats when the present change has ended, and Owed what it has to repeat now.
	Again duty `json:"again,omitzero"`
	Owed  duty `json:"owed,omitzero"`
	// Late: the log lacks entries that followers need after the present change, so it begins anew then.
	Late bool `json:"late,omitempty"`
}

// scope counts the losses of one region, or of all.
type scope struct {
	Losses [2]uint64 `json:"losses"` // the epochs of the last two, the older first
	Single uint64    `json:"single"` // see Placement
}

func (m *membership) scope(allRegions bool) *scope {
	if allRegions {
		return &m.All
	}
	return &m.Near
}

// mayRepeat reports whether the log may still have to repeat the entry with this number.
func (m *membership) mayRepeat(number uint64) bool {
	return m.Again.pending() && number >= m.Again.From || m.Owed.pending() && number >= m.Owed.From
}

func (s *scope) lose(epoch uint64) {
	if epoch > s.Losses[0] {
		s.Losses = [2]uint64{min(epoch, s.Losses[1]), max(epoch, s.Losses[1])}
	}
}

// noteSingle counts the end of an epoch with one copy as two losses.
func (s *scope) noteSingle(single, oldest uint64) {
	if s.Single != 0 && s.Single < oldest {
		s.lose(oldest)
		s.lose(oldest)
	}
	s.Single = single
}

// duty names the entries of some slices, from one number to another.
type duty struct {
	From   uint64 `json:"from"` // 0: none
	To     uint64 `json:"to"`
	Slices []byte `json:"slices"` // a bit for each
}

func (d duty) pending() bool { return d.From != 0 }

func (d duty) has(slice int) bool {
	return slice/8 < len(d.Slices) && d.Slices[slice/8]&(1<<(slice%8)) != 0
}

func newDuty(from uint64, of []int) duty {
	if len(of) == 0 {
		return duty{}
	}
	d := duty{From: from, Slices: make([]byte, slices.Max(of)/8+1)}
	for _, slice := range of {
		d.Slices[slice/8] |= 1 << (slice % 8)
	}
	return d
}

// with returns a duty that covers both.
func (d duty) with(other duty) duty {
	if !d.pending() {
		return other
	}
	if !other.pending() {
		return d
	}
	both := duty{From: min(d.From, other.From), To: max(d.To, other.To), Slices: make([]byte, max(len(d.Slices), len(other.Slices)))}
	copy(both.Slices, d.Slices)
	for i, bits := range other.Slices {
		both.Slices[i] |= bits
	}
	return both
}

// follows reports whether e is later than the given epochs.
func (e Epochs) follows(oldest, newest uint64) bool {
	return e.Oldest >= oldest && e.Newest >= newest && (e.Oldest > oldest || e.Newest > newest)
}

// NoteEpochs stores in each log what the live epochs mean for it. The node calls it before it uses a new epoch, and after older ones
// have ended. Epochs that are no later than those of an earlier call change nothing.
func (s *Set) NoteEpochs(ctx context.Context, e Epochs) error {
	return s.maintaining(ctx, func() error {
		if e.follows(s.epochs.Oldest, s.epochs.Newest) {
			s.epochs = e
		}
		for _, l := range s.all() {
			s.noteEpochs(l)
		}
		return s.save()
	})
}

// noteEpochs brings a log up to the epochs that the set knows.
func (s *Set) noteEpochs(l *log) {
	e := s.epochs
	if h := s.headOf(l); !e.follows(h.Oldest, h.Newest) {
		return
	}
	p := e.Placement(l.bucket)
	s.change(l, func(h *head) {
		from := h.Last + 1
		if h.Oldest == 0 {
			// If the store had records before the log, copies may have come without entries.
			from, h.Late = h.Horizon+1, len(p.Filling) > 0 && h.HorizonTime != 0
		} else if e.Oldest > h.Oldest {
			s.endChange(h)
		}
		h.Again = h.Again.with(newDuty(from, p.Filling))
		h.Late = h.Late || p.Absent
		h.noteLosses(e)
		h.Near.noteSingle(p.SingleNear, e.Oldest)
		h.All.noteSingle(p.SingleAll, e.Oldest)
		h.Oldest, h.Newest, h.Members = e.Oldest, e.Newest, e.Members
	})
}

// endChange makes the entries of the filled slices due for repetition.
func (s *Set) endChange(h *head) {
	again := h.Again
	again.To, h.Again = h.Last, duty{}
	if h.Late {
		h.beginAnew(s.deps.Random(), s.now())
	} else if again.pending() && again.From <= again.To {
		h.Owed = h.Owed.with(again)
	}
}

// noteLosses counts each member that was removed, or has left, since the log last looked.
func (m *membership) noteLosses(e Epochs) {
	lose := func(gone Member, epoch uint64) {
		m.All.lose(epoch)
		if gone.Near {
			m.Near.lose(epoch)
		}
	}
	for _, now := range e.Members {
		if now.Removed && !slices.Contains(m.Members, now) {
			lose(now, e.Newest)
		}
	}
	for _, was := range m.Members {
		if !was.Removed && !slices.ContainsFunc(e.Members, func(now Member) bool { return now.ID == was.ID }) {
			lose(was, e.Oldest)
		}
	}
}
