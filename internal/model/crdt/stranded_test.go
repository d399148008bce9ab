package crdt

import "testing"

// The first attempt of a request stays on a node that is cut off, while the client goes on through the two others. The cluster must
// behave as a single machine.
func TestAStrandedAttemptChangesNothing(t *testing.T) {
	schedules(t, func(c *cluster) {
		var want sequential
		for range 12 {
			order := c.Perm(primaries)
			lone, one, other := copies[order[0]], copies[order[1]], copies[order[2]]
			for n := range 1 + c.IntN(6) {
				change := c.randomChange()
				if c.chance(15) {
					change = request{Type: c.kind, Delete: true}
				}
				change.Request = c.requestID()
				if n == 0 && c.chance(50) { // the cut begins between the read and the write
					c.attempt(change, lone, one)
				} else if c.chance(60) {
					c.attempt(change, lone, lone)
				}
				one, other = other, one
				c.attempt(change, one, other)
				c.deliver(frame{to: other, object: c.records[one].Object, round: c.nodes[one.node].round})
				want.do(change)
			}
			switch c.IntN(4) {
			case 0:
				c.rest(1500, 80)
			case 1:
				c.restart(lone.node)
			}
			for range 3 {
				c.expect(want.show(c.kind))
			}
		}
	}, "records pruned")
}

// attempt reads two copies, and stores the change in the first one.
func (c *cluster) attempt(change request, at, other place) {
	c.now += 10
	cur, _ := c.absorbed(at, c.read(at, other))
	c.store(at, must(c.apply(at, cur, change)).Record)
}

// The stranded attempt has replaced the object of another client's field. That field must not be left without its object.
func TestAFieldOutlastsAStrandedAttemptOfItsObject(t *testing.T) {
	stranded, r := newReplica(1), newReplica(2)
	stranded.must(t, patch(`{"a":{"b":1}}`))
	stranded.must(t, named(0, patch(`{"a":{"c":2}}`)))
	r.must(t, patch(`{}`))
	r.must(t, named(0, patch(`{"a":{"c":2}}`)))
	r.must(t, patch(`{"a":null}`))
	r.hear(stranded)
	r.expect(t, `{"a":{"b":1}}`)
}

// Two sides apply two requests for one field in opposite orders. Each request has then lost an entry, though nobody removed the field.
func TestCrossedRetriesDoNotRemoveEachOther(t *testing.T) {
	a, b := newReplica(1), newReplica(2)
	for i := range 2 {
		a.must(t, named(i, patch(`{"x":1}`)))
		b.must(t, named(1-i, patch(`{"x":1}`)))
	}
	a.hear(b)
	a.expect(t, `{"x":1}`)
}

// A retry takes an attempt that read too little for done. So the coordinator must refuse a removal whose read has failed.
func TestARetryDoesNotRepeatARemovalThatReadTooLittle(t *testing.T) {
	behind, r := newReplica(1), newReplica(2)
	r.must(t, patch(`{"a":1}`))
	behind.must(t, named(0, patch(`{"a":null}`)))
	r.hear(behind)
	r.must(t, named(0, patch(`{"a":null}`)))
	r.expect(t, `{"a":1}`)
}
