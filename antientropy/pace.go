package antientropy

import (
	"context"
	"sync"
	"time"
)

// pacer keeps a number of bytes a second on average. What was spent is paid afterwards, by waiting before the next
// message: so a message of any size passes, and a node that was idle has saved nothing up.
type pacer struct {
	perSecond int

	mu   sync.Mutex
	paid time.Time // when all that was spent is paid
}

// spend notes bytes that were moved. The time since from pays for them already.
func (p *pacer) spend(bytes int, from time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.paid.Before(from) {
		p.paid = from
	}
	p.paid = p.paid.Add(time.Duration(float64(bytes) / float64(p.perSecond) * float64(time.Second)))
}

// charge spends the bytes of a message. Without clients, the time that the message took counts, so that exchanges reach their rate.
// With clients, the whole cost is a rest after the message.
func (s *Syncer) charge(bytes int, began time.Time) {
	if !s.courtesy.quiet.Load() {
		began = time.Now()
	}
	s.pace.spend(bytes, began)
}

// debt is how long it takes until all is paid.
func (p *pacer) debt() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return time.Until(p.paid)
}

// wait returns when all is paid that was spent before the call, or when ctx ends.
func (p *pacer) wait(ctx context.Context) error {
	if d := p.debt(); d > 0 {
		return sleep(ctx, d)
	}
	return ctx.Err()
}

// sleep waits for d, or until ctx ends, and then returns its error.
func sleep(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
