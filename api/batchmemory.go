package api

import (
	"context"
	"net/http"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/internal/kv"
	"github.com/dunlindb/dunlin/internal/limits/budget"
)

const (
	// resultCost is the memory for a line's result without its values.
	resultCost = 2 << 10
	// aloneCost is the memory for the stack of a line that goes alone.
	aloneCost = 24 << 10
)

// batchMemory claims the memory for the lines of one batch, in their order. Each line has a claim from its first byte until its result
// is in the spool. A line waits in the budget only when no earlier line is left, so lines never wait for each other in a circle.
//
// The goroutine that reads the lines calls all methods.
type batchMemory struct {
	api              *api
	ctx              context.Context
	bucket           string // that the batch names first
	under            *pipeline
	results          *spool
	upload, download *budget.Client
	line             *budget.Claim // of the line that has no step yet; nil: none
	arrived          *budget.Claim // of api.arriving; holds a long line until that line has its claim
}

func (m *batchMemory) claim() *budget.Claim {
	if m.line == nil {
		m.line = new(m.api.budget.Claim(m.download))
		m.line.SetOwner(m.bucket)
	}
	return m.line
}

// setBucket makes a bucket the owner of the batch's memory.
func (m *batchMemory) setBucket(bucket string) {
	m.bucket = bucket
	m.claim().SetOwner(bucket)
	m.arrived.SetOwner(bucket)
	m.results.setOwner(bucket)
}

// reserveUpload waits for the memory of a long line that has reached a length, and may reach the longest one.
func (m *batchMemory) reserveUpload(length, longest int) error {
	claim, next := m.claim(), min(length+batchBuffer, longest)
	claim.SetClient(m.upload)
	if next <= claim.Bytes() || m.arrived.Try(next) {
		return nil
	}
	if p := m.reserve(longest, func() {}); p != nil {
		return &refusedError{p}
	}
	return nil
}

// reserve makes the present line hold n bytes. It calls beforeWait if earlier lines must end first.
func (m *batchMemory) reserve(n int, beforeWait func()) *web.Problem {
	defer m.arrived.Release()
	claim := m.claim()
	if claim.TrySpare(n) {
		return nil
	}
	beforeWait()
	for m.under.awaitRemoval() {
		if claim.TrySpare(n) {
			return nil
		}
	}
	// Spools within a quarter of the budget leave room for any claim. A slow batch then leaves the one overdraft to writes.
	wait := (*budget.Claim).Wait
	if claim.Bytes() > 0 || m.results.holdsBack() && m.api.spooled.Load() > int64(m.api.opt.Memory/4) {
		wait = (*budget.Claim).Extend
	}
	return m.api.reserveAside(m.ctx, wait, claim, n)
}

// handOver returns the claim of the present line, for its step.
func (m *batchMemory) handOver() *budget.Claim {
	claim := m.claim()
	m.line = nil
	return claim
}

// lineCost estimates the memory for a line of so many bytes. A group does only lines whose keys are small.
func (a *api) lineCost(o *operation, length int, inGroup bool) int {
	switch {
	case inGroup && o.op == "get":
		return resultCost + kv.MaxGroupedValues
	case inGroup:
		return resultCost + 6*length
	}
	t, p := a.target(o.bucket, o.key)
	switch {
	case p != nil:
		return aloneCost + length
	case o.op == "get":
		return aloneCost + a.deps.KV.ReadCost(t.Target)
	}
	return aloneCost + a.deps.KV.WriteCost(&kv.Write{Target: t.Target, Delete: o.op == "delete"}, length)
}

// tryReserve reports whether the operation holds n bytes, or can have them at once.
func (o *operation) tryReserve(n int) bool { return n <= o.claim.Bytes() || o.claim.TrySpare(n) }

// reserveMore waits until an operation that has begun holds at least n bytes.
func (a *api) reserveMore(r *http.Request, o *operation, n int) *web.Problem {
	if o.tryReserve(n) {
		return nil
	}
	wait := (*budget.Claim).Wait
	if s := o.step; s != nil {
		if s.slot { // the client decides how long the earlier lines take
			a.admission.Leave(s.pipeline.lane)
			defer func() { s.slot = a.admission.TryEnter(s.pipeline.lane) }()
		}
		s.pipeline.awaitPlace(s, 1)
		wait = (*budget.Claim).Extend
	}
	if p := a.reserveAside(r.Context(), wait, o.claim, n); p != nil {
		return p
	}
	return a.judge(r, o.needs(), o.bucket) // the token may have been revoked meanwhile
}
