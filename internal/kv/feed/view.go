package feed

import (
	"fmt"
	"slices"
	"time"

	"github.com/dunlindb/dunlin/internal/kv"
	"github.com/dunlindb/dunlin/internal/model/quorum"
	"github.com/dunlindb/dunlin/ring"
)

// kinds are the ways in which a bucket shows its keys. Cursors hold an index of this list: append only.
var kinds = []string{"siblings", "lww", "counter", "set", "document", "strong"}

// view is one snapshot of a bucket and its members. A page uses it to its end.
type view struct {
	target  kv.Target
	epochs  *ring.Epochs
	home    string        // this node's region
	region  string        // whose members count (rule 14); "": all do
	members []ring.Member // of all live epochs, also the removed ones
	read    kv.ReadOptions
}

func (s *Service) viewOf(bucket string) (*view, error) {
	if err := s.deps.Ready(); err != nil {
		return nil, fmt.Errorf("%w: %v", ErrNotReady, err)
	}
	e := s.deps.Epochs()
	if e == nil || e.RegionOf(s.deps.Self) == "" {
		return nil, fmt.Errorf("%w: it is no member of a cluster", ErrNotReady)
	}
	v := &view{epochs: e, home: e.RegionOf(s.deps.Self)}
	v.target = kv.Target{Bucket: bucket, Props: s.deps.Properties(bucket), Strong: e.Base().Strong(bucket), Ring: e.Reading()}
	level := quorum.Majority
	if !v.target.Strong {
		if e.Newest().Strong(bucket) {
			return nil, fmt.Errorf("%w: the bucket is becoming strong", ErrNotReady)
		}
		v.region, level = v.home, quorum.Local
	}
	// Rule 4. With PR, a read fails where it would make do with fewer replicas.
	v.read = kv.ReadOptions{R: quorum.ReplicasOf(e, bucket, s.deps.Self).Resolve(level), PR: level}
	for _, m := range e.Members() {
		if v.region == "" || e.RegionOf(m.ID) == v.region {
			v.members = append(v.members, m)
		}
	}
	return v, nil
}

func (v *view) kind() int {
	switch {
	case v.target.Strong:
		return slices.Index(kinds, "strong")
	case v.target.Props.Type != "":
		return slices.Index(kinds, string(v.target.Props.Type))
	}
	return slices.Index(kinds, v.target.Props.Conflict())
}

// origin returns the origin of this node's cursors for a kind of bucket.
func (v *view) origin(kind int) tag {
	id := v.target.Ring.Layout().ClusterID
	if kinds[kind] == "strong" {
		return tagOf(string(id[:]))
	}
	return tagOf(string(id[:]), v.home)
}

// checkCursor returns an error if the cursor was made for another feed than the bucket has here and now.
func (v *view) checkCursor(c *cursor, now time.Time) error {
	props := v.target.Props
	switch {
	case c.origin != v.origin(c.kind):
		return startOver("it comes from another cluster or region")
	case props.Changes != 0 && c.kind == v.kind():
		return nil
	// Properties spread within seconds. If they are still unknown much later, the cluster has gone back to older data.
	case c.properties > props.Version.Stamp && now.Sub(c.properties.Time()).Abs() < clockSlack:
		return fmt.Errorf("%w: it has not heard of the bucket's latest properties yet", ErrNotReady)
	case props.Changes == 0:
		return startOver("the bucket no longer has the property changes")
	}
	return startOver(fmt.Sprintf("the kind of the bucket has changed from %s to %s", kinds[c.kind], kinds[v.kind()]))
}

func startOver(reason string) error {
	return fmt.Errorf("%w: %s; build a new copy without a cursor", ErrStartOver, reason)
}

// checkRegion returns an error unless the region holds copies in every live epoch (rule 14).
func (v *view) checkRegion() error {
	for _, r := range v.epochs.Rings() {
		if v.region != "" && !slices.Contains(r.Regions(), v.region) {
			return fmt.Errorf("%w: region %s does not hold copies of all keys; use a node of another region", ErrUnavailable, v.region)
		}
	}
	return nil
}

// covered reports whether the scans that were answered include a majority of each partition's primaries.
func (v *view) covered(scans []scan) bool {
	heard := make(map[ring.NodeID]bool, len(scans))
	for _, sc := range scans {
		heard[sc.member.ID] = sc.err == nil
	}
	r := v.target.Ring
	for p, end := r.PartitionsOf(v.target.Bucket); p < end; p++ {
		primaries, n := quorum.Read{Region: v.region}.Of(r, p), 0
		for _, id := range primaries {
			if heard[id] {
				n++
			}
		}
		if n <= len(primaries)/2 {
			return false
		}
	}
	return true
}
