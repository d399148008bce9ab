package pod

import (
	"context"
	"fmt"
	"slices"
	"time"
)

const watchEvery = 10 * time.Second

// Watch runs until ctx ends. It reads the set once, so that a missing right shows early, and again while a member is down.
func (p *Pod) Watch(ctx context.Context) {
	for round := 0; ctx.Err() == nil; round++ {
		err := p.findStranded(ctx)
		if round == 1 && p.lastRead.Load() == nil && ctx.Err() == nil { // a new pod's network or rights may be late
			p.Log.Warn("this pod cannot read its StatefulSet, so it would not hand over its data in a scale-down; "+
				"check its ServiceAccount, Role and network policies", "op", "kubernetes", "err", err)
		}
		select {
		case <-ctx.Done():
		case <-time.After(watchEvery):
		}
	}
}

// Stranded says what to do if the set has shrunk past a member that is down, and is otherwise empty. Kubernetes shows such a set as whole.
func (p *Pod) Stranded() string {
	text, _ := p.stranded.Load().(string)
	return text
}

func (p *Pod) findStranded(ctx context.Context) error {
	down := p.Down()
	if len(down) > 0 || p.lastRead.Load() == nil {
		set, err := p.ReadSet(ctx)
		if err != nil {
			return err
		}
		p.lastRead.Store(&set)
	}
	text := strandedAdvice(*p.lastRead.Load(), down)
	if text != "" && text != p.Stranded() {
		p.Log.Warn("a member has no pod, so its copies are missing; follow the advice in err", "op", "kubernetes", "err", text)
	}
	p.stranded.Store(text)
	return nil
}

func strandedAdvice(set Set, down []int) string {
	if len(down) == 0 || set.Replicas == 0 {
		return ""
	}
	needed := slices.Max(down) - set.First + 1
	if needed <= set.Replicas {
		return ""
	}
	return fmt.Sprintf("the StatefulSet has shrunk, but pod %d has not handed over its data: "+
		"scale the set to %d, wait until all pods are ready, and then scale down to no less than the highest n of a bucket",
		slices.Max(down), needed)
}
