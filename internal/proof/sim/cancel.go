package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

// cancel asks for a cancellation at a random moment. Usually no change is under way, so the node refuses.
func (s *strike) cancel() {
	if via := s.someone(nil); via != nil {
		s.w.count(s.name, "by %s", via.name)
		s.during(func() { s.w.cancel(via, s.patience()) }, via)
	}
}

// drawCancellations draws joins that are cancelled. Another change would replace the table before wentBack sees it.
func (p *Plan) drawCancellations(*rand.Rand) {
	p.only()
	p.Nodes, p.Spares, p.Parts = 5, 2, 64
	p.changes, p.ChangeGap, p.Operators = map[string]int{}, 2*time.Second, 1
	p.addChange("cancel join", 1)
}

// cancelJoin starts a new node, and cancels its join. The node reaches only one member meanwhile, so the join cannot end first.
func (s *strike) cancelJoin() {
	via := s.someone(nil)
	i := slices.IndexFunc(s.order, func(m *member) bool { return m.is(spare) })
	if via == nil || i < 0 || !s.order[i].enlist() {
		return
	}
	joiner := s.order[i]
	s.w.count(s.name, "%s by %s", joiner.name, via.name)
	var apart []link
	for _, m := range s.order {
		if m != via && m != joiner {
			apart = append(apart, link{joiner.name, m.name}, link{m.name, joiner.name})
		}
	}
	heal := s.w.cutStreams(apart...)
	s.w.breach(joiner.start(false))
	joiner.release()
	if s.w.soon(30*time.Second, func() bool { return s.w.base(joiner) != nil }) {
		s.wait(0, time.Second, 5*time.Second)
		s.w.cancel(via, s.patience())
	}
	heal()
	s.w.soon(time.Minute, func() bool { return s.w.through(via) == nil })
	s.w.breach(s.w.wentBack(via))
}

// cancel asks a node to cancel the change that is under way, and records the table that wentBack expects afterwards.
func (w *world) cancel(via *member, patience time.Duration) {
	back := w.base(via)
	if epoch := w.ask(via, patience, "cancel"); epoch > 0 && w.base(via).same(back) {
		w.mu.Lock()
		w.back[epoch] = back
		w.mu.Unlock()
	}
}

// wentBack returns an error if a node uses the epoch of a cancellation that did not restore the former owners.
func (w *world) wentBack(m *member) error {
	w.mu.Lock()
	some := len(w.back) > 0
	w.mu.Unlock()
	if !some {
		return nil
	}
	now := w.base(m)
	if now == nil {
		return nil
	}
	w.mu.Lock()
	was := w.back[now.Epoch]
	w.mu.Unlock()
	if was == nil {
		return nil
	}
	if before, after := was.owners(len(now.Owners)), now.owners(len(now.Owners)); before != after {
		return fmt.Errorf("epoch %d was to bring epoch %d back, with owners %s, and has %s", now.Epoch, was.Epoch, before, after)
	}
	return nil
}
