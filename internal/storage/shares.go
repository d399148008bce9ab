package storage

import "unique"

// bucketID stands for a bucket's name, so that all partitions share one copy of the name.
type bucketID = unique.Handle[string]

// share counts the records with a value that one bucket has in one partition.
type share struct {
	keys, expiring int32
	bytes          int64
}

func (s share) add(t share) share {
	return share{s.keys + t.keys, s.expiring + t.expiring, s.bytes + t.bytes}
}

func (s share) sub(t share) share { return s.add(share{-t.keys, -t.expiring, -t.bytes}) }

// share returns what a record counts for in its bucket.
func (t *tally) share() (s share) {
	if t.contents.Keys == 0 {
		return s
	}
	if t.expires {
		s.expiring = 1
	}
	s.keys, s.bytes = 1, t.contents.Bytes
	return s
}

// shares divides a partition's contents among its buckets. Like the sums, a share may be negative until the first count has ended.
type shares map[bucketID]share

func (s *shares) add(bucket bucketID, delta share) {
	switch sum := (*s)[bucket].add(delta); {
	case sum == share{}:
		delete(*s, bucket)
	case *s == nil:
		*s = shares{bucket: sum}
	default:
		(*s)[bucket] = sum
	}
}

// shift adds what one count has, and takes off what another has.
func (s *shares) shift(plus, minus shares) {
	for bucket, held := range plus {
		s.add(bucket, held)
	}
	for bucket, held := range minus {
		s.add(bucket, share{}.sub(held))
	}
}
