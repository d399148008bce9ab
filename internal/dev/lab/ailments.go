package lab

import (
	"fmt"
	"net/http"
	"time"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/internal/dev/ailment"
)

// maxOffset bounds how wrong a clock can be set: ten years.
const maxOffset = 10 * 365 * 24 * time.Hour

func stalling(stalled bool) func(*Lab, *http.Request, web.Query) error {
	return func(l *Lab, r *http.Request, _ web.Query) error {
		return l.afflict(r.PathValue("node"), func(s *ailment.State) { s.Stalled = stalled })
	}
}

func (l *Lab) setClock(r *http.Request, q web.Query) error {
	text := q.Value("by")
	by, err := time.ParseDuration(text)
	if err != nil || by.Abs() > maxOffset {
		return fmt.Errorf("by=%.40q is no offset; use up to %.0fh with a unit, such as by=40m or by=-2h. by=0 sets the clock right",
			text, maxOffset.Hours())
	}
	return l.afflict(r.PathValue("node"), func(s *ailment.State) { s.Clock = by })
}

// afflict changes what ails the machine of a node. That outlasts a restart of the node.
func (l *Lab) afflict(name string, change func(*ailment.State)) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	m, err := l.member(name)
	if err != nil {
		return err
	}
	change(&m.ailments)
	l.spread()
	return nil
}
