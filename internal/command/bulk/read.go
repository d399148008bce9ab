package bulk

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/dunlindb/dunlin/client"
)

// majorityFor is how long a Writer reads from a majority after a replica has not answered.
const majorityFor = 30 * time.Second

// everyReplica is the only read that sees each acknowledged write, whatever its w and its region.
var everyReplica = client.Read{R: "all", Strict: true}

// ErrReplicaAway is matched by the refusal of a record that could replace a value which only an absent replica holds.
var ErrReplicaAway = errors.New("a replica that does not answer may hold a value, which this write would replace")

// bucketKind says how a bucket treats writes. The zero value is a bucket whose properties the client may not read.
type bucketKind struct {
	siblings   bool // a write without a context replaces nothing
	overwrites bool // a write replaces what the key holds
	strong     bool
	strict     bool   // the bucket has sloppy=false
	typeName   string // empty: the bucket has no type
	hasTTL     bool
	noTTL      bool // the bucket has no ttl

	readsFew bool   // the bucket's r is below a majority
	majority string // the r that means a majority of the client's region
	// majoritySeesAll says that a majority of the primaries holds each write that was acknowledged with the bucket's w.
	majoritySeesAll bool
}

// kindOf returns the kind of a bucket. It asks the cluster once.
func (w *Writer) kindOf(bucket string) (kind bucketKind, err error) {
	w.kindsMu.Lock()
	defer w.kindsMu.Unlock()
	kind, known := w.kinds[bucket]
	if known {
		return kind, nil
	}
	err = w.persist("bucket "+bucket, func(ctx context.Context) (err error) {
		kind, err = askKind(ctx, w.client, bucket, w.opt.DryRun)
		return err
	})
	if err == nil {
		w.kinds[bucket] = kind
	}
	return kind, err
}

// askKind tolerates refusals, because a proxy may show keys alone. assumed, if not nil, overrides the bucket's properties.
func askKind(ctx context.Context, c *client.Client, bucket string, assumed func(string) client.Properties) (bucketKind, error) {
	kind := bucketKind{majority: "quorum"}
	region, regionErr := c.Region(ctx)
	if regionErr != nil && mayPass(regionErr) {
		return kind, regionErr
	}
	if region != "" {
		kind.majority = "local"
	}
	p, err := c.Bucket(bucket).Properties(ctx)
	if err != nil && !mayPass(err) {
		_, err = c.Bucket(bucket).Get(ctx, "-", client.Read{Strong: true}) // other buckets answer 409
		kind.strong = err == nil || errors.Is(err, client.ErrNotFound)
		kind.overwrites = kind.strong
		if err != nil && !mayPass(err) {
			err = nil
		}
		return kind, err
	}
	if assumed != nil {
		p = assumed(bucket)
	}
	kind.typeName, _ = p["type"].(string)
	kind.strong, kind.hasTTL, kind.noTTL = p["consistency"] == "strong", p["ttl"] != nil, p["ttl"] == nil
	kind.overwrites = kind.strong || kind.typeName != "" || p["conflict"] == "lww"
	kind.siblings, kind.strict = !kind.overwrites, p["sloppy"] == false
	kind.majoritySeesAll = regionErr == nil && region == "" && isMajority(p["w"], p["n"])
	kind.readsFew = !kind.strong && !isMajority(p["r"], p["n"])
	return kind, err
}

// isMajority reports whether a bucket's r or w is at least a majority of its n.
func isMajority(quorum, n any) bool {
	count, _ := strconv.Atoi(fmt.Sprint(quorum))
	replicas, _ := n.(float64)
	return count > int(replicas)/2 || slices.Contains([]string{"quorum", "local", "each", "all"}, fmt.Sprint(quorum))
}

// mayDestroy reports whether a write after a stale read could replace a value that the Writer has to keep. In a strong
// bucket, the write's condition is atomic and prevents that.
func (w *Writer) mayDestroy(kind bucketKind) bool {
	return w.opt.Existing == Keep && !kind.siblings && !kind.strong
}

// needsEveryReplica reports whether only a read of all replicas allows a write.
func (w *Writer) needsEveryReplica(kind bucketKind) bool {
	return w.mayDestroy(kind) && !kind.majoritySeesAll
}

// findHeld asks a majority for the keys that not every replica could show. If that finds a value, Keep has nothing to write,
// so the answer replaces the refusal in results. A record of several values could still have one to write.
func (w *Writer) findHeld(kind bucketKind, tasks []*task, ops []client.Op, results []client.Result) error {
	var again []client.Op
	var places []int
	for i, r := range results {
		if r.Problem != nil && replicaAway(r.Problem) && len(tasks[i].Values) == 1 && !tasks[i].Resent {
			again, places = append(again, ops[i]), append(places, i)
		}
	}
	second, err := w.send(again, params{read: client.Read{R: kind.majority, Strict: true}, final: replicaAway})
	for i, r := range second {
		if r.Problem == nil {
			results[places[i]] = r
		}
	}
	return err
}

// read does the gets of one bucket. It hears every replica. If one does not answer, a majority has to do, and then
// the bucket's r. Where that could cost a value, read refuses the key. An optional read does not wait for absent replicas:
// its result may be degraded, or match replicaAway.
func (w *Writer) read(kind bucketKind, ops []client.Op, optional bool) ([]client.Result, error) {
	if kind.strong {
		return w.send(ops, w.byMajority(params{strong: true}))
	}
	careful := w.mayDestroy(kind)
	if w.needsEveryReplica(kind) {
		return w.send(ops, params{read: everyReplica, final: replicaAway})
	}
	results := make([]client.Result, len(ops))
	if careful || time.Now().UnixMilli() >= w.majorityUntil.Load() {
		var err error
		if results, err = w.send(ops, params{read: everyReplica, final: func(p *client.Problem) bool { return mayPass(p) }}); err != nil {
			return nil, err
		}
	}
	var again []client.Op
	var places []int
	for i, r := range results {
		if r.Problem != nil && mayPass(r.Problem) {
			w.majorityUntil.Store(time.Now().Add(majorityFor).UnixMilli())
		} else if r.Status != 0 {
			continue
		}
		again, places = append(again, ops[i]), append(places, i)
	}
	second, err := w.readMajority(kind, again, optional)
	if err != nil {
		return nil, err
	}
	for i, r := range second {
		results[places[i]] = r
	}
	return results, nil
}

// readMajority reads from a majority. If none answers, the bucket's r is enough where a stale read destroys nothing.
func (w *Writer) readMajority(kind bucketKind, ops []client.Op, optional bool) ([]client.Result, error) {
	p := w.byMajority(params{read: client.Read{R: kind.majority, Strict: w.mayDestroy(kind)}})
	if !kind.readsFew && !optional || w.mayDestroy(kind) {
		return w.send(ops, p)
	}
	p.final, p.degraded = lacksQuorum, true
	results, err := w.send(ops, p)
	var again []client.Op
	var places []int
	for i, r := range results {
		if r.Degraded || r.Problem != nil && lacksQuorum(r.Problem) {
			again, places = append(again, ops[i]), append(places, i)
		}
	}
	if len(again) == 0 {
		return results, err
	}
	if p = w.byMajority(params{}); optional {
		p = params{final: replicaAway, degraded: true}
	}
	if kind.readsFew {
		w.note(fewReplicas(ops[0].Bucket))
	} else {
		p.read.R = kind.majority // the first node may have been cut off
	}
	second, err := w.send(again, p)
	if err != nil {
		return nil, err
	}
	for i, r := range second {
		results[places[i]] = r
	}
	return results, nil
}

// fewReplicas is the note for reads that fall back to the bucket's r.
func fewReplicas(bucket string) string {
	return fmt.Sprintf("bucket %s: no majority of the replicas answers, so reads use the bucket's r, and may miss recent writes", bucket)
}

// lacksQuorum reports whether too few replicas are alive, or have answered in time.
func lacksQuorum(p *client.Problem) bool {
	return replicaAway(p) || p.Type == "urn:dunlin:problem:quorum-timeout"
}

// byMajority applies WriterOptions.SkipUnreadable to the parameters of a read that needs a majority.
func (w *Writer) byMajority(p params) params {
	if w.opt.SkipUnreadable {
		p.read.Strict, p.final = true, replicaAway // a sloppy read would succeed with less
	}
	return p
}

// replicaAway reports whether a node knows that too few replicas are alive.
func replicaAway(p *client.Problem) bool { return p.Type == "urn:dunlin:problem:quorum-unavailable" }
