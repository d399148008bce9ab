package sim

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"time"

	"github.com/dunlindb/dunlin/internal/health"
	"github.com/dunlindb/dunlin/internal/proof/checker"
	"github.com/dunlindb/dunlin/internal/proof/workload"
)

// Result is what came of a schedule.
type Result struct {
	Plan       Plan
	History    *checker.History
	Violations []checker.Violation
	Operations map[string]int // of the clients, by what came of them
	Sendings   map[workload.Sending]int
	Faults     map[string]int
	Simulated  time.Duration // virtual time of the whole run
	Settled    time.Duration // from the healing to equal replicas
}

// Run runs one schedule. It must be called in a bubble of testing/synctest.
func Run(p Plan, log *slog.Logger) *Result {
	w := newWorld(p, log)
	res := &Result{Plan: p, History: w.history}
	w.breach(w.play(res))
	w.breach(w.close())
	res.Faults = w.counted()
	w.reportBreaks()
	w.history.Options.Skew, w.history.Options.Jump = w.skew(), w.jumped()
	if p.hasWrongClocks() && !p.Uncorrected { // a node may take any other's time, and misjudge it over a slow link
		w.history.Options.Skew += 2 * health.Tolerance
		w.history.Options.Jump = w.history.Options.Skew
	}
	res.Violations = w.history.Judge()
	res.Simulated = w.since()
	return res
}

func (w *world) play(res *Result) error {
	if err := errors.Join(w.startAll(), w.ready(), w.makeBuckets()); err != nil {
		return err
	}
	if w.plan.strength["sick"] > 0 {
		if err := w.makeBucketsToExamine(); err != nil {
			return err
		}
	}
	o := w.workloadOptions()
	o.ClockOffset = w.members[0].least // so the skew of the nodes' clocks includes that of the clients
	c := workload.Start(o, w.history)
	w.workload = c
	if w.plan.OS {
		for _, m := range w.members {
			m.sync() // no power cut takes the buckets' properties
		}
		stop := make(chan struct{})
		defer close(stop)
		w.ghosts.Go(func() { w.sync(stop) })
	}
	if w.plan.NoHints && len(w.plan.Faults) == 0 {
		time.Sleep(w.plan.Length) // without faults, strike returns at once
	}
	w.change(w.strike)
	w.clear()
	w.note("healed")
	healed := time.Now()
	if err := w.settled(c, o); err != nil {
		c.Abandon()
		res.Operations = c.Counts()
		return err
	}
	res.Operations, res.Sendings = c.Counts(), c.Sendings()
	res.Settled = time.Since(healed)
	w.note("settled")
	// A key remembers what may be repeated for an hour, and is not reaped before. Nor is a tombstone that seems to come from the future.
	if w.plan.Reap > 0 && !w.plan.Retries && w.plan.Skew < reapLimit {
		w.history.Options.Reaped = true
		if err := w.until(reapLimit, "reaped", func() error { return w.reaped(c) }); err != nil {
			c.Abandon()
			return err
		}
	}
	c.Conclude(w.observer)
	return nil
}

// settled ends the clients' work when all are ready, and waits until the replicas are equal.
func (w *world) settled(c *workload.Workload, o workload.Options) error {
	err := w.allReady()
	c.Finish()
	if err != nil {
		return err
	}
	w.history.Options.N = min(w.history.Options.N, len(w.present()))
	if len(w.plan.Regions) > 0 {
		if w.history.Options.N, err = w.regionalCopies(); err != nil {
			return err
		}
	}
	return w.settle(o)
}

// reaped says which key still has a tombstone.
func (w *world) reaped(c *workload.Workload) error {
	time.Sleep(5 * time.Second)
	present := w.present()
	for i, at := range c.Places() {
		k, err := workload.Inspect(w.observer, present[i%len(present)].url(), at[0], at[1])
		if err != nil {
			return err
		}
		for _, r := range k.Replicas {
			if r.Dead {
				return fmt.Errorf("%s holds a tombstone of %s", r.Node, checker.KeyName(at[0], at[1]))
			}
		}
	}
	return nil
}

func readAll(resp *http.Response) (string, error) {
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	return string(b), err
}
