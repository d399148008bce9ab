package admin

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/model/staleness"
	"github.com/dunlindb/dunlin/ring"
)

// EndpointStaleness returns, as JSON, what a node has measured of its writes and reads. Later programs may add fields.
const EndpointStaleness = "operator.staleness"

const (
	leastWrites = 100  // samples that a prediction needs
	mostWrites  = 4096 // samples that a prediction uses
	mostTimes   = 100  // values of the parameter t
)

// measured is what a node sends to another one for a prediction.
type measured struct {
	staleness.Report
	Behind []ring.NodeID `json:"behind,omitempty"` // nodes that are alive, and may lack what was written while they were down
}

func (a *API) serveStaleness(context.Context, ring.NodeID, []byte) ([]byte, error) {
	return web.EncodeJSON(a.measuredHere()), nil
}

func (a *API) measuredHere() measured {
	m := measured{Report: a.deps.Measured(), Behind: a.deps.Healing.Behind()}
	for _, h := range a.deps.Healing.Handoff() {
		if h.Hints > 0 && a.deps.Cluster.Alive(h.Target) {
			m.Behind = append(m.Behind, h.Target)
		}
	}
	return m
}

// Staleness predicts from the measurements of all live members how often a read misses a write.
func (a *API) Staleness(w http.ResponseWriter, _ *http.Request, q web.Query) *web.Problem {
	rg := a.deps.Cluster.Ring()
	doc := client.Staleness{Reader: string(staleness.AnyNode), Behind: []string{}, Unheard: []string{}}
	var p *web.Problem
	n := rg.Layout().N
	if len(rg.Regions()) > 1 { // r and w count the replicas of all regions
		n = rg.NOf(0)
	}
	if doc.N, p = q.Number("n", n, 1, min(len(rg.Members()), ring.MaxN)); p != nil {
		return p
	}
	if doc.Times, p = timesOf(q, "t", []float64{0, 1, 5, 50}); p != nil {
		return p
	}
	if s, given := q.Get("reader"); given {
		if doc.Reader = s; !slices.Contains([]staleness.Reader{staleness.AnyNode, staleness.SameZone, staleness.SameNode}, staleness.Reader(s)) {
			return web.BadParameter("reader", fmt.Sprintf("reader=%q; use any, zone or node", web.Shorten(s)))
		}
	}
	members, writes, checks := a.gather(&doc)
	predict(&doc, members, writes, checks)
	return web.WriteJSON(w, http.StatusOK, doc)
}

// timesOf reads a list of times in milliseconds.
func timesOf(q web.Query, name string, def []float64) ([]float64, *web.Problem) {
	s, given := q.Get(name)
	if !given {
		return def, nil
	}
	var out []float64
	for _, one := range strings.Split(s, ",") {
		ms, err := strconv.ParseFloat(one, 64)
		if err != nil || !(ms >= 0 && ms <= 3_600_000) || len(out) == mostTimes {
			return nil, web.BadParameter(name, fmt.Sprintf("%s=%q; use up to %d numbers of milliseconds from 0 to 3600000, such as 0,1,50", name, web.Shorten(s), mostTimes))
		}
		out = append(out, ms)
	}
	return out, nil
}

// gather asks all live members at once what they have measured.
func (a *API) gather(doc *client.Staleness) (members []staleness.Member, writes []staleness.Write, checks []staleness.Check) {
	ctx, cancel := context.WithTimeout(context.Background(), overviewTimeout)
	defer cancel()
	var mu sync.Mutex
	var asking sync.WaitGroup
	for _, m := range a.deps.Cluster.Ring().Members() {
		if !a.deps.Cluster.Alive(m.ID) && m.ID != a.deps.Self {
			continue
		}
		asking.Go(func() {
			said, err := a.askMeasured(ctx, m.ID)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				doc.Unheard = append(doc.Unheard, m.Name)
				return
			}
			members = append(members, staleness.Member{ID: m.ID, Zone: m.Zone, Ways: said.Ways})
			writes, checks = append(writes, said.Writes...), append(checks, said.Checks...)
			for _, id := range said.Behind {
				if name := a.deps.NameOf(id); !slices.Contains(doc.Behind, name) {
					doc.Behind = append(doc.Behind, name)
				}
			}
		})
	}
	asking.Wait()
	slices.Sort(doc.Behind)
	slices.Sort(doc.Unheard)
	return members, writes, checks
}

func (a *API) askMeasured(ctx context.Context, id ring.NodeID) (said measured, err error) {
	if id == a.deps.Self {
		return a.measuredHere(), nil
	}
	body, err := a.deps.Peers.Call(ctx, id, EndpointStaleness, nil)
	if err != nil {
		return said, err
	}
	return said, json.Unmarshal(body, &said)
}

// predict fills in the choices of R and W. With fewer than leastWrites samples, it lists only the choices with R + W > N.
func predict(doc *client.Staleness, members []staleness.Member, writes []staleness.Write, checks []staleness.Check) {
	same := slices.DeleteFunc(slices.Clone(writes), func(w staleness.Write) bool { return len(w.Replicas) != doc.N })
	if len(same) < leastWrites && len(writes) > len(same) {
		doc.Estimated, same = true, staleness.Resize(writes, doc.N, rand.New(rand.NewPCG(1, 1)).IntN)
	}
	if len(same) > mostWrites {
		rand.Shuffle(len(same), func(i, j int) { same[i], same[j] = same[j], same[i] })
		same = same[:mostWrites]
	}
	doc.Writes = len(same)
	model := staleness.NewModel(members, same)
	for w := 1; w <= doc.N; w++ {
		for r := 1; r <= doc.N; r++ {
			c := client.StalenessChoice{R: r, W: w, Always: r+w > doc.N}
			if !c.Always && len(same) < leastWrites {
				continue
			}
			if !c.Always {
				fill(&c, model.Curve(r, w, staleness.Reader(doc.Reader)), doc.Times)
			}
			doc.Choices = append(doc.Choices, c)
		}
	}
	for k := 1; k <= doc.N && len(same) >= leastWrites; k++ {
		write, read := model.WriteLatency(k), staleness.ReadLatency(checks, k)
		doc.WriteMS = append(doc.WriteMS, client.StalenessLatency{W: k, Half: millis(write.Half), Most: millis(write.Most)})
		doc.ReadMS = append(doc.ReadMS, client.StalenessLatency{R: k, Half: millis(read.Half), Most: millis(read.Most)})
	}
	s := model.Score(checks, doc.N)
	doc.Checked = client.StalenessCheck{
		Reads: s.Reads, Stale: s.Stale, Expected: round(s.Expected), Undecided: s.Undecided, Error: round(s.Error), Never: round(s.Never),
	}
}

func fill(c *client.StalenessChoice, curve staleness.Curve, times []float64) {
	c.Fresh = map[string]float64{"99": millis(curve.Fresh(0.99)), "99.9": millis(curve.Fresh(0.999))}
	for _, t := range times {
		c.Stale = append(c.Stale, round(curve.Stale(time.Duration(t*float64(time.Millisecond)))))
	}
}

func millis(d time.Duration) float64 {
	return float64(d.Round(10*time.Microsecond)) / float64(time.Millisecond)
}

func round(x float64) float64 { return math.Round(x*10_000) / 10_000 }
