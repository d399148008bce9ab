package survey

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/dunlindb/dunlin/ring"
)

const (
	askForLinks  = "links"         // the body of a call of Endpoint that asks for Report.Reaches; older programs ignore it
	pingTimeout  = time.Second     // for a member's pings, all together
	linksTimeout = 3 * time.Second // for the whole survey
)

// TakeWithLinks is Take, but each member also tries its links to all others. So the result tells a dead member from a bad link.
//
// Concurrent callers share a survey, and must not change the result. No caller gets a survey that began before its call, because
// that caller may just have stopped a node.
func (s *Surveyor) TakeWithLinks() Result {
	type numbered struct {
		number uint64
		result Result
	}
	for earlier := s.begun.Load(); ; {
		shared, _, _ := s.shared.Do("", func() (any, error) { return numbered{s.begun.Add(1), s.takeWithLinks()}, nil })
		if taken := shared.(numbered); taken.number > earlier {
			return taken.result
		}
	}
}

func (s *Surveyor) takeWithLinks() Result {
	ctx, cancel := context.WithTimeout(context.Background(), linksTimeout)
	defer cancel()
	r := s.take(ctx, []byte(askForLinks))
	for id, m := range r.Members {
		if m.Reaches == nil && !m.has(Silent) { // an older program, which tells of its links only through gossip
			m.Reaches = s.liveMembers(r.Epochs)
			r.Members[id] = m
		}
	}
	return r
}

// pingAll returns this node, and the members that answer it.
func (s *Surveyor) pingAll(ctx context.Context) []ring.NodeID {
	e := s.Epochs()
	if e == nil {
		return []ring.NodeID{s.Self}
	}
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	live := s.liveMembers(e)
	var pinging sync.WaitGroup
	for i, id := range live {
		if id == s.Self {
			continue
		}
		pinging.Go(func() {
			if _, err := s.Call(ctx, id, s.Ping, nil); err != nil {
				live[i] = ring.NodeID{}
			}
		})
	}
	pinging.Wait()
	return slices.DeleteFunc(live, ring.NodeID.IsZero)
}

func (s *Surveyor) liveMembers(e *ring.Epochs) (live []ring.NodeID) {
	for _, m := range e.Members() {
		if m.ID == s.Self || s.Alive(m.ID) && !e.Removed(m.ID) {
			live = append(live, m.ID)
		}
	}
	return live
}
