package workload

import (
	"slices"
	"time"
)

// Callers send the requests of Dunlin's clients. They have keys of their own, because an overwrite would hide what other clients lose.
// A slot's number decides whether its keys are strict, in the lww bucket, and busy.
const (
	callerSlots = 12
	busySlots   = 4   // the first ones
	busyWrites  = 200 // of a busy key; then a new key takes its place
	quietWrites = 8   // of another key, so that the end of the run judges many last writes
	quietKeys   = 100 // of a slot; its further keys are busy, so that the final reads of a long run stay few

	namedNotes = 4  // replaced requests that a context names
	keptNotes  = 64 // replaced requests that a key remembers
)

// callerPlace returns one of the keys of a slot.
func (o Options) callerPlace(i, generation int) place {
	p := place{bucket: o.Bucket, key: "call-" + keyName(i, generation), strict: i%2 == 1}
	if o.LWW != "" && i%4 >= 2 {
		p.bucket = o.LWW
	}
	return p
}

// callerKey returns the present key of a slot.
func (c *Workload) callerKey(i int) place {
	c.mu.Lock()
	defer c.mu.Unlock()
	s, limit := &c.called[i], quietWrites
	if i < busySlots || s.generation >= quietKeys {
		limit = busyWrites
	}
	if c.idempotent[c.opt.callerPlace(i, s.generation).name()] >= limit {
		s.generation++
	}
	return c.opt.callerPlace(i, s.generation)
}

// callerPlaces names the keys that callers have used. The caller holds c.mu.
func (c *Workload) callerPlaces() (out [][2]string) {
	for i, s := range c.called {
		for generation := range s.generation + 1 {
			p := c.opt.callerPlace(i, generation)
			out = append(out, [2]string{p.bucket, p.key})
		}
	}
	return out
}

// callerStep is one step of a caller.
func (c *client) callerStep() {
	i := c.rnd.IntN(callerSlots)
	switch x, p := c.rnd.IntN(100), c.callerKey(i); {
	case x < 3 && i < busySlots:
		c.burst(p)
	case x < 55:
		if one := c.prepare(p, c.drawShape(func(shape) bool { return true })); one != nil {
			one.twice, one.secondCopy = x%8 == 0, retryMark // as when a client gives up on a slow node
			c.perform(calls{list: []*call{one}})
		}
	case x < 75:
		c.perform(c.prepareBatch(p.strict, x < 68))
	case x < 90 && len(c.done) > 0:
		c.performAgain(c.done[c.rnd.IntN(len(c.done))])
	default:
		c.readCalled(p)
	}
}

// prepareBatch draws writes of several keys.
func (c *client) prepareBatch(strict, replace bool) calls {
	batch := calls{batchQuery: c.callQuery(strict, true)}
	if replace {
		batch.batchQuery += "&replace=true"
	}
	for i := range callerSlots {
		if p := c.callerKey(i); p.strict == strict && c.rnd.IntN(3) > 0 {
			if one := c.prepare(p, c.drawShape(func(s shape) bool { return s.fitsBatch(replace) })); one != nil {
				batch.list = append(batch.list, one)
			}
		}
	}
	return batch
}

// burst overwrites a key until it has no room for the note of the first write, and then repeats that write. A failure ends the burst.
func (c *client) burst(p place) {
	overwrite := func() calls { return calls{list: []*call{c.prepare(p, replaceShape)}} }
	first := overwrite()
	if c.rnd.IntN(2) == 0 {
		first.batchQuery = c.callQuery(p.strict, true) + "&replace=true"
	}
	end := c.Since() + 5*time.Second // Finish and Rest must not wait long
	ok := c.sendCalls(first)
	for i := 0; ok && i < keptNotes+namedNotes && c.Since() < end; i++ {
		ok = c.sendCalls(overwrite())
	}
	if ok {
		c.performAgain(first)
	}
}

// recentCalls is how many of its latest requests a caller may repeat.
const recentCalls = 20

// perform sends new writes. It mostly reads their keys afterwards, before the next overwrite can hide a loss.
func (c *client) perform(x calls) {
	c.sendCalls(x)
	c.done = append(c.done[max(0, len(c.done)+1-recentCalls):], x)
	for _, one := range x.list {
		if c.rnd.IntN(3) > 0 {
			c.readCalled(one.place)
		}
	}
}

// performAgain repeats acknowledged writes, as a client does that has lost the answer. It then reads their keys.
func (c *client) performAgain(x calls) {
	x.list = slices.DeleteFunc(slices.Clone(x.list), func(one *call) bool { return !c.mayRepeat(one) })
	for i, one := range x.list {
		x.list[i] = one.repetition()
	}
	c.sendCalls(x)
	for _, one := range x.list {
		c.readCalled(one.place)
	}
}
