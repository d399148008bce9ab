// Package pod decides what a node in a StatefulSet does between SIGTERM and its stop. DESIGN.md has the rules and their reasons.
//
// It must not know settings or how the parts of a node are built, and it uses no Kubernetes library.
//
// Invariants:
//   - A node leaves only if the API server has said, after SIGTERM, that at least N pods are wanted and that this pod is not.
//   - The package deletes nothing.
//
// Goroutines: End starts one for a leave, and waits for it.
package pod

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dunlindb/dunlin/internal/observe/survey"
)

const (
	lookEvery = time.Second // on average
	// patience is how long a wait must seem useless before it ends. A short cut or a restart of the API server looks the same.
	patience = 10 * time.Second
)

// Pod is a node as a pod of a StatefulSet. All exported fields are required.
type Pod struct {
	Ordinal int
	N       int           // replicas of a key
	Limit   time.Duration // for End
	ReadSet func(context.Context) (Set, error)
	Members Members
	Down    func() []int // the ordinals of the set's members that are not alive
	// Leave returns nil when the cluster needs nothing from this node's disk.
	Leave func(context.Context) error
	Log   *slog.Logger

	lastRead atomic.Pointer[Set] // by Watch; nil: never
	stranded atomic.Value        // string
}

// Members is what a Pod needs of a survey.Surveyor.
type Members interface {
	TakeWithLinks() survey.Result
	ClaimStop(survey.Result) survey.Verdict
}

// fate is why Kubernetes ends a pod.
type fate int

const (
	restarted fate = iota // the pod will come back, or cannot know better
	unknown               // the pod may be surplus, and cannot read its set
	surplus               // the set has shrunk
	paused                // the set has shrunk too far to hold the data
)

// assumed is the pod's fate while the pod cannot read its set.
func (p *Pod) assumed() fate {
	if set := p.lastRead.Load(); set != nil && p.Ordinal >= set.First+p.N {
		return unknown
	}
	return restarted
}

// ask returns the pod's fate. Without an answer, the earlier one stands.
func (p *Pod) ask(ctx context.Context, earlier fate) (fate, error) {
	switch set, err := p.ReadSet(ctx); {
	case errors.Is(err, errNoSet):
		return p.assumed(), err
	case err != nil:
		return earlier, err
	case set.wants(p.Ordinal):
		return restarted, nil
	case set.Replicas < p.N:
		return paused, nil
	}
	return surplus, nil
}

// End returns when the node should stop. Call it after SIGTERM, while the node serves. An error says what has not ended well.
func (p *Pod) End(ctx context.Context) error {
	var leaving sync.WaitGroup
	defer leaving.Wait()
	ctx, cancel := context.WithTimeout(ctx, p.Limit)
	defer cancel()
	left := make(chan error, 1)
	e := ending{Pod: p, fate: p.assumed(), useful: time.Now()}
	e.beginLeave = sync.OnceFunc(func() {
		e.leaves = true
		leaving.Go(func() { left <- p.Leave(ctx) })
	})
	var stays error
	for logged := ""; ; {
		stop, why := e.look(ctx)
		if stop {
			p.Log.Info("this pod stops, and keeps its data", "op", "kubernetes", "reason", why)
			return stays
		}
		if why != logged {
			p.Log.Info("the stop waits", "op", "kubernetes", "waiting", why)
			logged = why
		}
		select {
		case stays = <-left:
			if stays == nil || ctx.Err() != nil {
				return stays
			}
			e.leaves = false
			p.Log.Error("this pod cannot leave, so its copies will be missing; scale the set up again, and mend the cause in err",
				"op", "kubernetes", "err", stays)
		case <-ctx.Done():
			if e.leaves {
				return <-left
			}
			return fmt.Errorf("--leave-timeout (DUNLIN_LEAVE_TIMEOUT): this pod stops after %s, and keeps its data: %s", p.Limit, why)
		case <-time.After(lookEvery/2 + rand.N(lookEvery)): // pods that claim their stops in step would refuse each other for ever
		}
	}
}

// ending is the state of one call of End.
type ending struct {
	*Pod
	fate       fate
	useful     time.Time // when waiting last had a purpose
	beginLeave func()
	leaves     bool
}

// look says whether the node should stop now, and why or why not.
func (e *ending) look(ctx context.Context) (stop bool, why string) {
	var unread error
	switch e.fate, unread = e.ask(ctx, e.fate); e.fate {
	case paused:
		return true, fmt.Sprintf("the set has fewer than %d replicas, which counts as a pause", e.N)
	case surplus:
		e.beginLeave()
	}
	found := e.Members.TakeWithLinks()
	useless := ""
	switch {
	case errors.Is(unread, errRevoked):
		useless = unread.Error()
	case e.fate != surplus && !found.OthersStay():
		useless = "all other members stop, too, or do not answer"
	default:
		e.useful = time.Now()
	}
	switch {
	case useless != "" && time.Since(e.useful) >= patience:
		return true, useless
	case e.leaves:
		return false, "the set has shrunk, so this node hands over its data"
	case e.fate == unknown:
		return false, "this pod cannot read whether its set has shrunk; check the API server, and the pod's Role"
	}
	verdict := e.Members.ClaimStop(found)
	return verdict.Yes, verdict.Reason
}
