package client

import (
	"context"
	"errors"
	"net/url"
)

// ErrQuota is matched by the error of a write whose bucket has reached its max_size.
var ErrQuota = errors.New("the bucket has reached its max_size")

// Usage is what a bucket holds. Each key counts once, however many replicas it has.
type Usage struct {
	Keys     int64  `json:"keys"`
	Bytes    int64  `json:"bytes"`              // of keys, values and versions
	Complete bool   `json:"complete"`           // false: some partitions were not counted, so Keys and Bytes are estimates
	Full     bool   `json:"full"`               // Bytes has reached MaxSize
	MaxSize  string `json:"max_size,omitempty"` // the bucket's property, such as 20GiB; "": none
}

type bucketWithUsage struct {
	Bucket  string `json:"bucket"`
	MaxSize string `json:"max_size"`
	Usage   Usage  `json:"usage"`
}

func (b bucketWithUsage) usage() Usage {
	b.Usage.MaxSize = b.MaxSize
	return b.Usage
}

// Usage returns what the bucket holds, without reading its keys. A node of release 0.4 answers 400.
func (b *Bucket) Usage(ctx context.Context) (Usage, error) {
	var doc bucketWithUsage
	err := b.c.getInto(ctx, "/buckets/"+url.PathEscape(b.name), url.Values{"usage": {"true"}}, &doc)
	return doc.usage(), err
}

// BucketUsage is Bucket.Usage for all buckets that the user may read. missing is as in BucketProperties.
func (c *Client) BucketUsage(ctx context.Context) (buckets map[string]Usage, missing []string, err error) {
	var doc struct {
		Buckets []bucketWithUsage `json:"buckets"`
		Missing []string          `json:"missing"`
	}
	if err := c.getInto(ctx, "/buckets", url.Values{"usage": {"true"}}, &doc); err != nil {
		return nil, nil, err
	}
	buckets = map[string]Usage{}
	for _, b := range doc.Buckets {
		buckets[b.Bucket] = b.usage()
	}
	return buckets, doc.Missing, nil
}
