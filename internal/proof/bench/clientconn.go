package main

import (
	"context"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/proof/loadgen"
)

// clientCall does one operation with the Go client.
type clientCall func(*clientConn, context.Context, *loadgen.Op) error

// clientConn is one caller with a Go client of its own. The client does not retry, so each failure counts.
type clientConn struct {
	*client.Client
	bucket string
	keys   int
	call   clientCall
}

func goClients(urls []string, bucket string, keys int, call clientCall) loadgen.Dialer {
	return func(context.Context, int) (loadgen.Conn, error) {
		c, err := client.New(urls, client.Options{Tries: 1})
		if err != nil {
			return nil, err
		}
		return &clientConn{c, bucket, keys, call}, nil
	}
}

// Do makes the call. Its answer has no value.
func (c *clientConn) Do(op *loadgen.Op) loadgen.Answer {
	ctx, cancel := context.WithTimeout(context.Background(), opTime)
	defer cancel()
	if err := c.call(c, ctx, op); err != nil {
		return loadgen.Answer{Class: loadgen.Failed, Reason: "error", Detail: err.Error()}
	}
	return loadgen.Answer{Reason: "ok"}
}

func (c *clientConn) putOrGet(ctx context.Context, op *loadgen.Op) (err error) {
	if op.Kind == loadgen.Put {
		_, err = c.Bucket(c.bucket).Put(ctx, string(op.Key), op.Value, client.Write{Replace: true})
	} else {
		_, err = c.Bucket(c.bucket).Get(ctx, string(op.Key), client.Read{})
	}
	return err
}

func (c *clientConn) update(ctx context.Context, op *loadgen.Op) error {
	merge := func([]client.Sibling) ([]byte, error) { return op.Value, nil }
	_, err := c.Bucket(c.bucket).Update(ctx, string(op.Key), merge, client.Write{})
	return err
}

func (c *clientConn) increment(ctx context.Context, op *loadgen.Op) error {
	_, _, err := c.Bucket(c.bucket).Add(ctx, string(op.Key), 1, client.Write{})
	return err
}

// putBatch overwrites batchPuts consecutive keys. It fails if any put fails.
func (c *clientConn) putBatch(ctx context.Context, op *loadgen.Op) error {
	puts := make([]client.Op, batchPuts)
	for i := range puts {
		key := loadgen.AppendKey(nil, (op.Index+i)%c.keys)
		puts[i] = client.Op{Op: "put", Bucket: c.bucket, Key: string(key), Value: op.Value}
	}
	results, err := c.Batch(ctx, puts, client.Batch{Write: client.Write{Replace: true}})
	for _, r := range results {
		if r.Problem != nil {
			return r.Problem
		}
	}
	return err
}
