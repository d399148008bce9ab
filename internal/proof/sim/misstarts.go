package sim

import (
	"fmt"
	"net/http"
	"strings"
	"time"
)

// snapshot starts a copy of the frail member's directory on another machine, twice. That machine's network may come up late.
// The copy must stay silent, and the checker excuses nothing.
func (s *strike) snapshot() {
	m := s.w.members[0]
	d, ok := m.disk.(*fileDisk)
	if !ok || !m.hold() {
		return
	}
	defer m.release()
	s.wait(0, 5*time.Second, 10*time.Second)
	copied := newMember(s.w, 99)
	copied.boots = 1 // a first boot may ask for an earlier data format
	s.w.breach(copied.disk.Close())
	copied.disk = &fileDisk{node: d.node, path: s.backup(m, d)}
	s.w.count(s.name, "%s, network late %v", m.name, s.coin(1))
	for _, late := range []bool{s.coin(1), false} {
		connect := func() {}
		if late {
			connect = s.w.cut(s.around(copied, false)...)
		}
		s.w.breach(copied.start(false))
		s.wait(2, time.Second, 10*time.Second)
		connect()
		s.w.awaitReason(copied, "stays silent")
		s.wait(3, time.Second, 10*time.Second)
		s.w.breach(copied.stop())
	}
	s.w.breach(s.w.ready())
}

// refound boots a member without its volume and without seeds, like the first node of a grown cluster. The node must stop, and answer no
// client after a restart. Then the operator mounts the volume.
func (s *strike) refound() {
	s.wait(0, 5*time.Second, 10*time.Second)
	m := s.order[0]
	if !m.hold() {
		return
	}
	defer m.release()
	s.w.count(s.name, "%s", m.name)
	s.w.breach(m.crash(s.coin(1)))
	m.wipe()
	m.set(func() { m.waits, m.seedless, m.shielded = true, true, true })
	s.w.breach(m.start(false))
	s.w.awaitReason(m, "second cluster")
	s.w.breach(m.stop())
	m.set(func() { m.shielded = false })
	s.w.breach(m.start(false))
	s.wait(2, 5*time.Second, 20*time.Second)
	s.w.breach(m.stop())
	m.mount()
	m.set(func() { m.seedless = false })
	s.w.breach(m.start(false))
	s.w.breach(s.w.ready())
}

// shield keeps clients from a shielded node. A wiped first node serves until the members call it, as the manual says.
func (m *member) shield(next http.Handler) http.Handler {
	if !m.shielded {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/readyz" {
			panic(http.ErrAbortHandler)
		}
		next.ServeHTTP(w, r)
	})
}

// awaitReason notes a breach unless a node soon gives a reason with these words for not being ready.
func (w *world) awaitReason(m *member, words string) {
	if !w.soon(30*time.Second, func() bool { return strings.Contains(w.readiness(m), words) }) {
		w.breach(fmt.Errorf("%s does not say %q, but %q", m.name, words, w.readiness(m)))
	}
}
