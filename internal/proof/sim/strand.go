package sim

import (
	"math/rand/v2"
	"sync"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/workload"
)

// strandedKeys is how many typed keys each half of the fault strand uses.
const strandedKeys = 9

// drawRemovals draws cuts that meet removals from counters, sets and documents.
func (p *Plan) drawRemovals(r *rand.Rand) {
	if p.OS || p.LeastW > 2 {
		return
	}
	p.addFault("strand", 4+r.IntN(5))
	// With these quorums one side refuses and the other goes on. Clocks that are far apart would excuse a name that comes back.
	p.Retries, p.R, p.W, p.Skew = true, 2, 2, min(p.Skew, 32*time.Millisecond)
}

// strand cuts one or two members off. Guests add names through one of them before it has noticed the cut, retry on the other side, and
// remove the names there. Then they remove older names through the small side, which has no primary of some keys.
func (s *strike) strand() {
	in := s.serving()
	if len(in) < 3 {
		return
	}
	small := in[:1]
	if len(in) > 4 && s.coin(0) {
		small = in[:2]
	}
	near, far := in[0].asNode(), in[len(in)-1].asNode()
	s.w.count(s.name, "%v", names(small))
	keys := make([]workload.TypedKey, 2*strandedKeys)
	each := func(from, to int, do func(i int)) {
		var all sync.WaitGroup
		for i := from; i < to; i++ {
			all.Go(func() { do(i) })
		}
		all.Wait()
	}
	each(0, len(keys), func(i int) { keys[i] = s.w.workload.Guest().TypedKey(i, far) })
	var links []link
	for _, a := range small {
		for _, b := range in[len(small):] {
			links = append(links, link{a.name, b.name}, link{b.name, a.name})
		}
	}
	defer s.w.cut(links...)()
	each(0, strandedKeys, func(i int) { keys[i].AddAndRemove(near, far) })
	each(strandedKeys, len(keys), func(i int) { keys[i].RemoveSloppily(near, i%2 == 0) })
}
