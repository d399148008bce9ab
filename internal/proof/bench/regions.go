package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"time"
)

const (
	missedWrites = 2400 // the default of --keys for --regions
	eachWrites   = 5    // with w=each, after each window
)

// The kinds of requests, in the order in which the client sends them.
const (
	localPut     = "PUT"
	localKeyed   = "PUT with an `Idempotency-Key`"
	localAdd     = "increment of a counter"
	localSession = "PUT in a session"
	localGet     = "GET"
	localRecall  = "GET in a session"
	eachPut      = "PUT `w=each`"
)

var localKinds = []string{localPut, localKeyed, localAdd, localSession, localGet, localRecall}

// regionCosts is what the distance to other regions costs a client, and how fast a region catches up.
type regionCosts struct {
	Settings settings `json:"settings"`
	Machine  machine  `json:"machine"`
	// Near and Far have the median latency of each round in ms, by kind of request: without delays, and with them.
	Near     map[string][]float64 `json:"near_ms"`
	Far      map[string][]float64 `json:"far_ms"`
	CatchUps []caughtUp           `json:"catch_ups"` // this program's first
}

type caughtUp struct {
	Cluster string  `json:"cluster"`
	Seconds float64 `json:"seconds"`
}

func measureRegions(ctx context.Context, w *testCluster) (_ results, err error) {
	s, v, progress := w.settings, w.server, w.progress
	ours, err := startCities(v.program, filepath.Join(s.data, "regions"), func(city string) []string { return []string{"--region", city} })
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, ours.stop()) }()
	out := &regionCosts{
		Settings: s, Machine: thisMachine(), Near: map[string][]float64{}, Far: map[string][]float64{},
		CatchUps: []caughtUp{{Cluster: "three regions, `n=3`, `w=local`"}},
	}
	if err := errors.Join(ours.ready(ctx), out.measureLatencies(ctx, ours, progress)); err != nil {
		return nil, err
	}
	clusters, queries := []*cities{ours}, []string{"", "?w=2"}
	if s.earlier != "" {
		zones, startErr := startCities(s.earlier, filepath.Join(s.data, "zones"), func(city string) []string { return []string{"--zone", city, "--n", "9"} })
		if startErr != nil {
			return nil, startErr
		}
		defer func() { err = errors.Join(err, zones.stop()) }()
		if err := zones.ready(ctx); err != nil {
			return nil, err
		}
		clusters, out.CatchUps = append(clusters, zones), append(out.CatchUps, caughtUp{Cluster: "the earlier release: three zones, `n=9`, `w=2`"})
	}
	fmt.Fprintf(progress, "Tokyo is cut off for %v\n", s.Cut)
	var all sync.WaitGroup
	errs := make([]error, len(clusters))
	for i, c := range clusters {
		all.Go(func() {
			var took time.Duration
			took, errs[i] = c.catchUp(ctx, s, queries[i])
			out.CatchUps[i].Seconds = took.Seconds()
		})
	}
	all.Wait()
	return out, errors.Join(errs...)
}

// measureLatencies runs the rounds. Each has a window without delays and one with them, in changing order.
func (r *regionCosts) measureLatencies(ctx context.Context, c *cities, progress io.Writer) error {
	err := until(ctx, func() error {
		_, _, err := c.ask(ctx, c.nodes[0], "PUT /buckets/counts", nil, `{"type":"counter"}`)
		return err
	})
	if err != nil {
		return err
	}
	user := &cityClient{cities: c, value: strings.Repeat("x", r.Settings.Value), session: "new"}
	for window := range 2 * r.Settings.Rounds {
		far, into := false, r.Near
		if window%4 == 1 || window%4 == 2 {
			far, into = true, r.Far
		}
		if err := c.distant(far); err != nil {
			return err
		}
		took, err := user.measure(ctx, r.Settings)
		if err != nil {
			return err
		}
		for kind, ms := range took {
			into[kind] = append(into[kind], median(ms))
		}
		fmt.Fprintf(progress, "round %d  delays %-5v  %d of each request  PUT %.2f ms\n", window/2+1, far, len(took[localPut]), median(took[localPut]))
	}
	return nil
}

// cityClient is one client in New York. It sends one request at a time, to the three nodes in turn, and keeps its session.
type cityClient struct {
	*cities
	value, session string
	turn           int
}

// measure returns the latencies of one window in ms, by kind of request.
func (u *cityClient) measure(ctx context.Context, s settings) (map[string][]float64, error) {
	took := map[string][]float64{}
	counted := time.Now().Add(s.Warmup)
	turn := func(kinds ...string) error {
		u.turn++
		for _, kind := range kinds {
			begin := time.Now()
			if err := u.send(ctx, kind); err != nil {
				return err
			}
			if !begin.Before(counted) {
				took[kind] = append(took[kind], 1e3*time.Since(begin).Seconds())
			}
		}
		return nil
	}
	for time.Since(counted) < s.Window {
		if err := turn(localKinds...); err != nil {
			return nil, err
		}
	}
	for range eachWrites {
		if err := turn(eachPut); err != nil {
			return nil, err
		}
	}
	return took, nil
}

// send sends one request. A read asks for the key that this turn has written, at the next node.
func (u *cityClient) send(ctx context.Context, kind string) error {
	header, body, node, request := http.Header{}, u.value, u.turn, ""
	switch kind {
	case localPut:
		request = "PUT /kv/bench/plain%d"
	case localKeyed:
		request = "PUT /kv/bench/keyed%d"
		header.Set("Idempotency-Key", fmt.Sprint(u.turn))
	case localAdd:
		request, body = "POST /kv/counts/%d?add=1", ""
	case localSession:
		request = "PUT /kv/bench/session%d"
		header.Set("Dunlin-Session", u.session)
	case localGet:
		request, body, node = "GET /kv/bench/plain%d", "", node+1
	case localRecall:
		request, body, node = "GET /kv/bench/session%d", "", node+1
		header.Set("Dunlin-Session", u.session)
	case eachPut:
		request = "PUT /kv/bench/each%d?w=each"
	}
	answer, _, err := u.ask(ctx, u.nodes[node%perCity], fmt.Sprintf(request, u.turn), header, body)
	if session := answer.Get("Dunlin-Session"); session != "" {
		u.session = session
	}
	return err
}

func (r *regionCosts) markdown() string {
	var b strings.Builder
	s := r.Settings
	fmt.Fprintf(&b, "Measured on %v. Nine processes in three regions, one client in New York, values of %d bytes; %s of %v after %v. Median (least–most) of the rounds' medians.\n\n",
		r.Machine, s.Value, s.inRounds(), s.Window, s.Warmup)
	fmt.Fprintf(&b, "| request | without delays, ms | with %v to London and %v to Tokyo, ms | ratio in the same round |\n| --- | --- | --- | --- |\n", toLondon, toTokyo)
	for _, kind := range append(localKinds, eachPut) {
		var ratios []float64
		for round, near := range r.Near[kind] {
			ratios = append(ratios, r.Far[kind][round]/near)
		}
		fmt.Fprintf(&b, "| %s | %s | %s | %s |\n", kind, spread(r.Near[kind]), spread(r.Far[kind]), spread(ratios))
	}
	fmt.Fprintf(&b, "\nTokyo was cut off for %.0f s, and missed %d writes. Measured once:\n\n", s.Cut.Seconds(), s.Keys)
	b.WriteString("| cluster | from the healing until all three nodes in Tokyo have them, s | relative to the first row |\n| --- | --- | --- |\n")
	for _, c := range r.CatchUps {
		fmt.Fprintf(&b, "| %s | %s | %s |\n", c.Cluster, number(c.Seconds), number(c.Seconds/r.CatchUps[0].Seconds))
	}
	return b.String()
}
