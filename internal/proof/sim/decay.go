package sim

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/workload"
)

// decay damages the journal of the frail machine while its node is down.
func (s *strike) decay() {
	s.betray(func(m *member, d *fileDisk, clean bool) {
		what, err := d.damage(rand.New(rand.NewPCG(s.w.plan.Seed, uint64(s.dice[7]*(1<<50)))), clean)
		s.w.breach(err)
		s.w.note("%s: %s is damaged", m.name, what)
	}, false)
}

// restore puts an older copy of the frail machine's directory back, which was made while its node ran, or stood still for that.
func (s *strike) restore() { s.betray(nil, true) }

// betray has the frail machine and one other one alone hold what was acknowledged. Then something happens to the machine's
// files, and it comes back to those that have missed the writes: it must not answer as if it had nothing to tell.
func (s *strike) betray(happens func(m *member, d *fileDisk, clean bool), copied bool) {
	i := slices.IndexFunc(s.order, func(m *member) bool { return m.name == s.w.plan.Frail })
	if i < 0 || !s.order[i].hold() {
		return
	}
	m := s.order[i]
	defer m.release()
	d, ok := m.disk.(*fileDisk)
	t := s.w.base(m)
	if !ok || t == nil || len(t.live) > 1 {
		return
	}
	p, owners := s.ownedWith(t, m)
	if len(owners) != 2 {
		return
	}
	holds, misses := owners[0], owners[1]
	s.w.count(s.name, "%s, with %s, but not %s", m.name, holds.name, misses.name)
	var keys []string
	for range 12 {
		keys = append(keys, s.w.workload.Guest().Key(bucketSiblings, func(key string) bool { return t.partition(bucketSiblings, key) == p }))
	}
	wish := workload.Wish{At: m.asNode(), W: 2, Strict: true, Timeout: time.Second}
	if s.coin(0) { // an older value to go back to
		s.w.writeAll(wish, keys)
	}
	older := ""
	if copied {
		older = s.backup(m, d)
	}
	apart := s.w.cutStreams(s.around(misses, false)...)
	n := s.w.writeAll(wish, keys)
	s.w.note("%s: %d of %d keys written", s.name, n, len(keys))
	if copied { // the others hear how far the disk is, but not at once
		time.Sleep(5 * time.Second)
	}
	s.w.breach(m.died())
	clean := s.coin(1)
	if clean {
		s.w.breach(m.stop())
	} else {
		s.w.breach(m.crash(s.coin(2)))
	}
	defer s.w.endCursors(s.w.workload.Since(), "%s of %s", s.name, m.name)
	if copied {
		d.path = older
	} else {
		happens(m, d, clean)
	}
	// Of three nodes, the one that holds the writes alone knows that the copy lacks them. It has to answer when the copy is put back.
	answers := copied && len(t.Members) == 3
	if answers {
		s.w.breach(m.start(false))
		s.w.soon(readyLimit, func() bool { return s.w.readiness(m) == "" || s.w.isRefused(m) })
	}
	away := s.w.cutStreams(s.around(holds, false)...)
	apart()
	if !answers {
		s.w.breach(m.start(false))
	}
	refused := s.readBack(m, misses, keys, n == len(keys))
	away()
	if refused != "" {
		s.w.note("%s: %s is wiped: %s", s.name, m.name, refused)
		s.replace(m)
	}
}

// ownedWith finds a partition that a machine owns, with the two other owners.
func (s *strike) ownedWith(t *table, m *member) (p int, others []*member) {
	first, n := t.of(bucketSiblings)
	for i := range n {
		p = first + (i+int(s.dice[3]*float64(n)))%n
		ids := t.ids(p)
		if !slices.Contains(ids, m.id()) {
			continue
		}
		others = nil
		for _, o := range s.serving() {
			if o != m && slices.Contains(ids, o.id()) {
				others = append(others, o)
			}
		}
		if len(others) == 2 {
			return p, others
		}
	}
	return 0, nil
}

// backup copies the directory of a machine, and may stop its node for that. Such a copy does not know of the node's next start, so the
// others must refuse it.
func (s *strike) backup(m *member, d *fileDisk) (path string) {
	cold := s.dice[4] < 0.3
	if cold {
		s.w.breach(m.stop())
	}
	path, err := d.copy()
	s.w.breach(err)
	if cold {
		s.w.breach(m.start(false))
		s.w.soon(readyLimit, func() bool { return s.w.readiness(m) == "" })
	}
	s.w.note("%s: %s is copied, at rest %v", s.name, m.name, cold)
	return path
}

// isRefused reports whether the others do not let a machine come back with its directory.
func (w *world) isRefused(m *member) bool { return strings.Contains(w.readiness(m), "rolled back") }

// readBack reads keys by a machine that has come back, and by another one, for some seconds. If all keys are there, a listing must name
// them. It returns why the others refuse the machine, if they do.
func (s *strike) readBack(m, other *member, keys []string, all bool) (refused string) {
	for i := range 5 {
		if s.w.isRefused(m) {
			return s.w.readiness(m)
		}
		for i, key := range keys {
			at := []*member{m, other}[i%2]
			s.w.workload.Guest().Read(workload.Wish{At: at.asNode(), Bucket: bucketSiblings, Key: key, Strict: true})
		}
		if all {
			s.w.breach(s.w.lists(m, keys[i]))
			s.w.breach(s.w.lists(other, keys[i]))
		}
		time.Sleep(time.Second)
	}
	return ""
}

// lists looks for a key in a listing, which may be refused.
func (w *world) lists(by *member, key string) error {
	var doc struct{ Keys []string }
	body, err := get(w.observer, by.url()+"/kv/"+bucketSiblings+"?limit=1&timeout=1s&prefix="+key)
	if err != nil || json.Unmarshal([]byte(body), &doc) != nil || slices.Contains(doc.Keys, key) {
		return nil
	}
	return fmt.Errorf("a listing by %s lacks the acknowledged key %s: %s", by.name, key, body)
}

// replace gives a machine an empty disk, and has it take the place of the member that it was.
func (s *strike) replace(m *member) {
	s.w.breach(m.crash(false))
	s.w.noteLostDisk(m)
	m.wipe()
	m.set(func() { m.waits = true })
	s.w.breach(m.start(false))
	for i := 0; i < 30 && s.w.ask(s.someone(m), 10*time.Second, "replace/"+m.name) == 0 && s.w.readiness(m) != ""; i++ {
		time.Sleep(2 * time.Second)
	}
}
