package usage

import (
	"fmt"
	"slices"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/wire"
	"github.com/dunlindb/dunlin/ring"
)

// Endpoint answers what some buckets hold in some of a node's partitions.
const Endpoint = "usage.count"

const (
	messageVersion = 1
	maxBuckets     = 2048 // in one message
	maxPartitions  = ring.MaxPartitions * (1 + ring.MaxBucketN)
)

type question struct {
	buckets    []string
	partitions []int
	ringSize   int // partitions of the sender's ring
}

func (q *question) fields() []any {
	return []any{
		messageVersion, wire.Max(maxBuckets, &q.buckets), wire.Max(maxPartitions, &q.partitions), wire.Max(maxPartitions, &q.ringSize),
	}
}

func (q question) encode() []byte { return wire.Marshal(q.fields()...) }

func decodeQuestion(b []byte) (q question, err error) {
	if err := wire.UnmarshalFormats(b, q.fields()); err != nil {
		return question{}, err
	}
	if slices.ContainsFunc(q.partitions, func(p int) bool { return p < 0 || p >= q.ringSize }) {
		return question{}, fmt.Errorf("%w: a partition outside the ring", wire.ErrMalformed)
	}
	return q, nil
}

type answer struct {
	sums    []replica.Usage // for each bucket of the question
	counted []int           // the partitions that the sums include
}

func (a *answer) fields() []any {
	return []any{messageVersion, wire.Max(maxBuckets, &a.sums), wire.Max(maxPartitions, &a.counted)}
}

func (a answer) encode() []byte { return wire.Marshal(a.fields()...) }

func decodeAnswer(b []byte, buckets int) (a answer, err error) {
	if err := wire.UnmarshalFormats(b, a.fields()); err != nil {
		return answer{}, err
	}
	if len(a.sums) != buckets {
		return answer{}, fmt.Errorf("%w: %d sums for %d buckets", wire.ErrMalformed, len(a.sums), buckets)
	}
	return a, nil
}
