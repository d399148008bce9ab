package storage

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"time"
	"unique"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/storage/index"
	"github.com/dunlindb/dunlin/internal/storage/record"
)

// sampleRecords is the number of a bucket's records after which a sample begins no further partition.
const sampleRecords = 20_000

// Meter says what each bucket holds in a store. Only Sample reads the disk. A Meter is safe for concurrent use.
type Meter struct {
	s       *partitionState
	expired atomic.Pointer[map[int]shares] // by partition, from the last sample
}

// NewMeter returns a meter of the store.
func (s *partitionState) NewMeter() *Meter {
	m := &Meter{s: s}
	m.expired.Store(new(map[int]shares))
	return m
}

// Count returns the usage of distinct buckets, and those of the partitions that it could count. The caller's ring has ringSize
// partitions. The store may have more, if a bucket has just got its own.
func (m *Meter) Count(buckets []string, partitions []int, ringSize int) (sums []replica.Usage, counted []int) {
	place := make(map[bucketID]int, len(buckets))
	for i, name := range buckets {
		place[unique.Make(name)] = i
	}
	sums = make([]replica.Usage, len(buckets))
	q := m.s.opt.Partitions
	for _, p := range partitions {
		parts := []int{p}
		for split := ringSize + p; p < q && m.s.forest.tree(split) != nil; split += q {
			parts = append(parts, split)
		}
		if slices.ContainsFunc(parts, m.unknown) {
			continue
		}
		for _, part := range parts {
			m.addPartition(sums, place, part)
		}
		counted = append(counted, p)
	}
	return sums, counted
}

// unknown reports whether a partition's counters may lack most of its keys.
func (m *Meter) unknown(p int) bool {
	t := m.s.forest.tree(p)
	if t == nil || m.s.drops.has(p) {
		return true
	}
	mark, _ := m.s.Marks(p)
	t.mu.Lock()
	defer t.mu.Unlock()
	return !t.built || t.splitting || mark&replica.MarkFilling != 0
}

func (m *Meter) addPartition(sums []replica.Usage, place map[bucketID]int, p int) {
	t, expired := m.s.forest.tree(p), (*m.expired.Load())[p]
	t.mu.Lock()
	defer t.mu.Unlock()
	fewer := maps.Keys(place)
	if len(t.shares) < len(place) {
		fewer = maps.Keys(t.shares)
	}
	for bucket := range fewer {
		if i, asked := place[bucket]; asked {
			held := t.shares[bucket]
			live := held.sub(expired[bucket]) // negative if expired records have gone since the sample
			bytes := max(0, live.bytes)
			sums[i] = sums[i].Add(replica.Usage{Keys: int64(max(0, live.keys)), Bytes: bytes, Expired: max(0, held.bytes-bytes)})
		}
	}
}

// Largest returns up to n buckets that have the most bytes in the store.
func (m *Meter) Largest(n int) (names []string) {
	bytes := map[bucketID]int64{}
	for p := 0; m.s.forest.tree(p) != nil; p++ {
		t := m.s.forest.tree(p)
		t.mu.Lock()
		for bucket, held := range t.shares {
			bytes[bucket] += held.bytes
		}
		t.mu.Unlock()
	}
	order := slices.SortedFunc(maps.Keys(bytes), func(a, b bucketID) int {
		return cmp.Or(cmp.Compare(bytes[b], bytes[a]), cmp.Compare(a.Value(), b.Value()))
	})
	for _, bucket := range order[:min(n, len(order))] {
		names = append(names, bucket.Value())
	}
	return names
}

// Sample estimates how much of the buckets has expired by now. Count leaves that out until the next call. A bucket without
// expiring values costs no read. After an error, Count leaves out nothing.
func (m *Meter) Sample(ctx context.Context, buckets []string, now time.Time) (err error) {
	expired := map[int]shares{}
	for _, name := range buckets {
		if err = m.sampleBucket(ctx, unique.Make(name), now.UnixMilli(), expired); err != nil {
			clear(expired)
			break
		}
	}
	m.expired.Store(&expired)
	return err
}

// sampleBucket reads whole partitions, because a hash chooses their keys. The first keys of a partition may be its oldest.
func (m *Meter) sampleBucket(ctx context.Context, bucket bucketID, now int64, expired map[int]shares) error {
	var sample expirySample
	for p := 0; m.s.forest.tree(p) != nil; p++ {
		t := m.s.forest.tree(p)
		t.mu.Lock()
		held := t.shares[bucket]
		t.mu.Unlock()
		if held.expiring <= 0 {
			continue
		}
		over := sample.extrapolate(held)
		if sample.records < sampleRecords {
			before, prefix := sample.over, record.AppendRange(nil, m.s.groups().slice(p), bucket.Value())
			if err := m.s.view(func(txn index.Txn) error { return sample.read(ctx, txn, prefix, now) }); err != nil {
				return err
			}
			over = sample.over.sub(before)
		}
		of := expired[p]
		of.add(bucket, over)
		expired[p] = of
	}
	return nil
}

// expirySample is what the headers of some of a bucket's records show.
type expirySample struct {
	records   int
	all, over share
	turns     turns
}

func (s *expirySample) read(ctx context.Context, txn index.Txn, prefix []byte, now int64) error {
	return txn.Each(prefix, func(key, value []byte) error {
		if h, _, err := record.Decode(key, value); err == nil {
			is := headerTally(key, h)
			if s.all = s.all.add(is.share()); h.Life.Over(now) {
				s.over = s.over.add(is.share())
			}
		}
		if s.records++; s.records%64 == 0 {
			s.turns.next()
		}
		return ctx.Err()
	})
}

// extrapolate returns how much of a share has probably expired.
func (s *expirySample) extrapolate(held share) share {
	if s.over.keys == 0 {
		return share{}
	}
	return share{
		keys:  int32(int64(held.keys) * int64(s.over.keys) / int64(s.all.keys)),
		bytes: int64(float64(held.bytes) * (float64(s.over.bytes) / float64(s.all.bytes))),
	}
}
