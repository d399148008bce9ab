// Package top finds the heaviest buckets, keys and clients of a node's last minute, and keeps the node's last slow requests.
//
// It knows nothing of HTTP or of other nodes, and owns no goroutine. Its memory is bounded whatever names arrive. A reported count
// is never above the true one, and the total is exact.
package top

import (
	"hash/maphash"
	"strings"
	"sync"
	"time"

	"github.com/dunlindb/dunlin/client"
)

const (
	// Slow is the duration above which a request belongs into RecordSlow.
	Slow = time.Second

	// The minute consists of periods. The newest one is incomplete, so a report covers 50 to 60 seconds.
	periods      = 6
	periodLength = 10 * time.Second

	pageWeight  = 16
	weightBytes = 16 << 10

	keptSlow = 100

	// Longer names are cut. No valid bucket, user or key is longer.
	maxName = 128
	maxKey  = 1024
)

// Request is a request, a line of a batch or a page of a stream. It counts for each of its names that is not empty.
type Request struct {
	Bucket, Key, Client string

	In, Out int  // bytes
	Page    bool // the answer is a page of keys or changes
	Refused bool // because of overload, or for lack of room
}

func (q *Request) counts() client.TopCounts {
	c := client.TopCounts{Weight: 1, Requests: 1, BytesIn: int64(q.In), BytesOut: int64(q.Out)}
	if q.Page {
		c.Weight = pageWeight
	}
	c.Weight += (c.BytesIn + c.BytesOut) / weightBytes
	if q.Refused {
		c.Refused = 1
	}
	return c
}

func (q *Request) cutNames() {
	q.Bucket, q.Key, q.Client = cut(q.Bucket, maxName), cut(q.Key, maxKey), cut(q.Client, maxName)
}

func cut(s string, n int) string { return s[:min(len(s), n)] }

// Recorder counts the requests of one node. It is safe for concurrent use.
type Recorder struct {
	began time.Time
	seed  maphash.Seed // random, so that clients cannot choose names that collide

	mu     sync.Mutex
	minute [periods]*period     // by number modulo periods; nil: not needed yet
	slow   []client.SlowRequest // the oldest first
}

// period has the requests that ended within one periodLength.
type period struct {
	number                 int64 // of periods between the recorder's start and this one
	total                  client.TopCounts
	buckets, keys, clients table
}

// New returns an empty recorder.
func New() *Recorder { return &Recorder{began: time.Now(), seed: maphash.MakeSeed()} }

func (r *Recorder) periodNumber() int64 { return int64(time.Since(r.began) / periodLength) }

// Record counts a request. It copies the names into buffers that it reuses, so it allocates only while these grow.
func (r *Recorder) Record(q Request) {
	q.cutNames()
	number, counts := r.periodNumber(), q.counts()
	bucket, sender := maphash.String(r.seed, q.Bucket), maphash.String(r.seed, q.Client)
	key := 31*bucket + maphash.String(r.seed, q.Key)

	r.mu.Lock()
	defer r.mu.Unlock()
	p := r.openPeriod(number)
	addCounts(&p.total, &counts)
	if q.Bucket != "" {
		p.buckets.add(bucket, q.Bucket, "", &counts)
	}
	if q.Key != "" {
		p.keys.add(key, q.Bucket, q.Key, &counts)
	}
	if q.Client != "" {
		p.clients.add(sender, q.Client, "", &counts)
	}
}

// openPeriod returns the period of a number. A new period reuses the memory of the one that has left the minute.
func (r *Recorder) openPeriod(number int64) *period {
	p := r.minute[number%periods]
	switch {
	case p == nil:
		p = &period{number: number}
		r.minute[number%periods] = p
	case p.number < number:
		p.number, p.total = number, client.TopCounts{}
		p.buckets.reset()
		p.keys.reset()
		p.clients.reset()
	}
	return p
}

// RecordSlow adds s to the slow requests, with the names of q. It does not count q.
func (r *Recorder) RecordSlow(q Request, s client.SlowRequest) {
	q.cutNames()
	// A name may be part of a long request line, which must not stay in memory.
	s.TopName = keyName(strings.Clone(q.Bucket), strings.Clone(q.Key))
	s.Client = strings.Clone(q.Client)
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.slow) == keptSlow {
		r.slow = r.slow[1:]
	}
	r.slow = append(r.slow, s)
}
