package bulk

import (
	"fmt"
	"slices"

	"github.com/dunlindb/dunlin/client"
)

// This file lets a Writer store a record whose key has too few primaries for a read, wherever a bare PUT would succeed.
//
// Such a write gives up a check: of the key's values, or for an earlier run's write. If the cluster refuses the write, too, the
// record waits and makes the check again. Otherwise a short outage of the whole cluster would end in unchecked writes.

// mayGoUnchecked reports whether the next writes of the tasks may do without a check. Keep is a condition, so it needs its read.
func (w *Writer) mayGoUnchecked(kind bucketKind, tasks []*task) bool {
	waits := slices.ContainsFunc(tasks, func(t *task) bool { return t.waits })
	return !kind.strong && !kind.strict && kind.typeName == "" && w.opt.Existing != Keep && !waits
}

// sendWrites is send for the writes of tasks. If a result matches replicaAway, its task must wait and repeat its step.
func (w *Writer) sendWrites(kind bucketKind, tasks []*task, ops []client.Op, p params) ([]client.Result, error) {
	p.siblings = kind.siblings
	if !w.mayGoUnchecked(kind, tasks) {
		return w.send(ops, p)
	}
	if kind.siblings {
		if slices.ContainsFunc(tasks, func(t *task) bool { return t.unread }) {
			p.final = refusedForQuorum
		}
		return w.send(ops, p)
	}
	// An lww bucket refuses a write that it cannot check for earlier attempts, unless its Idempotency-Key has a time.
	// The key that is made from a record's ID has none, because each run must make the same key.
	p.final = replicaAway
	results, err := w.send(ops, p)
	var again []client.Op
	var places []int
	for i, r := range results {
		if op := ops[i]; r.Problem != nil && replicaAway(r.Problem) {
			if tasks[i].named && op.IfNoneMatch == "" {
				op.IdempotencyKey = client.NewIdempotencyKey()
			}
			again, places = append(again, op), append(places, i)
		}
	}
	if len(again) == 0 {
		return results, err
	}
	p.final = refusedForQuorum
	second, err := w.send(again, p)
	if err != nil {
		return nil, err
	}
	for i, r := range second {
		results[places[i]] = r
	}
	return results, nil
}

// refusedForQuorum reports whether a write has stored nothing because too few replicas are alive.
func refusedForQuorum(p *client.Problem) bool {
	return replicaAway(p) && p.Outcome == client.OutcomeNone
}

// degradedWrites is the note for writes that did not see all that their keys hold.
func degradedWrites(bucket string) string {
	return fmt.Sprintf("bucket %s: too few replicas answered for some keys; their records are stored, "+
		"but were not compared with values that only the other replicas hold", bucket)
}
