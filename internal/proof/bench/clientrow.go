package main

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/proof/loadgen"
)

// sender is a way to send the clients' loads. Its text follows the server's name in the tables.
type sender string

const (
	asClients  sender = ""            // the clients' requests, to buckets with the default properties
	asBare     sender = ", bare"      // PUTs without replace and Idempotency-Key, to lww buckets
	byGoClient sender = ", Go client" // the same requests and keys as asClients, from the Go client itself
	byGRPC     sender = ", gRPC"      // etcd's own client
)

// clientRow is a row of the tables of --clients: a running cluster, and how the loads reach it.
type clientRow struct {
	server  *server
	cluster *cluster
	sender  sender
}

func (r clientRow) name() string { return r.server.name + string(r.sender) }

// has reports whether the row is measured under l.
func (r clientRow) has(l clientLoad) bool {
	switch r.sender {
	case asBare:
		return l.call == nil && l.mix != onlyGets
	case byGoClient:
		return l.single
	case byGRPC:
		return l.call == nil
	}
	return true
}

func (r clientRow) bucket(l clientLoad) string {
	if r.sender == asBare {
		return "bare-" + l.bucket
	}
	return l.bucket
}

// dialer returns the connections of l to Dunlin.
func (r clientRow) dialer(s settings, l clientLoad) loadgen.Dialer {
	if r.sender == byGoClient {
		l.call = (*clientConn).putOrGet
	}
	if l.call != nil {
		return goClients(r.server.urls, l.bucket, l.spec(s).Keys, l.call)
	}
	target := loadgen.HTTPTarget{URLs: r.server.target.URLs, Bucket: r.bucket(l), Timeout: opTime}
	if r.sender == asClients {
		target.Replace, target.IdempotencyKey = true, client.NewIdempotencyKey
	}
	return target.Dialer()
}

// fill writes the keys that the row needs for s.loads.
func (r clientRow) fill(ctx context.Context, s settings) error {
	if r.sender == byGoClient {
		return nil
	}
	filled := map[string]bool{}
	for _, l := range s.loads {
		if !r.has(l) || filled[l.bucket] {
			continue
		}
		filled[l.bucket] = true
		if err := r.fillBucket(ctx, s, l); err != nil {
			return fmt.Errorf("%s: bucket %s: %w", r.name(), r.bucket(l), err)
		}
	}
	return nil
}

func (r clientRow) fillBucket(ctx context.Context, s settings, l clientLoad) (err error) {
	fill, times := l.filling()
	switch {
	case r.sender == byGRPC:
		_, err = etcdJob{URLs: r.server.urls, Prefix: l.bucket, Spec: fill.spec(s), Preloads: times}.run(ctx, s)
		return err
	case r.sender == asBare:
		err = r.setProperties(ctx, l, client.Properties{"conflict": "lww"})
	case l.bucket == counterBucket:
		err = r.setProperties(ctx, l, client.Properties{"type": "counter"})
	}
	for i := 0; i < times && err == nil; i++ {
		err = loadgen.Preload(ctx, fill.spec(s), r.dialer(s, fill), new(atomic.Int64))
	}
	return err
}

func (r clientRow) setProperties(ctx context.Context, l clientLoad, p client.Properties) error {
	admin, err := client.New(r.server.urls[:1], client.Options{})
	if err != nil {
		return err
	}
	defer admin.Close()
	_, err = admin.Bucket(r.bucket(l)).SetProperties(ctx, p)
	return err
}

// run measures l once.
func (r clientRow) run(ctx context.Context, s settings, l clientLoad, seed uint64) (*loadgen.Result, error) {
	spec := l.spec(s)
	spec.Seed = seed
	spec.Verify = spec.Verify && r.sender != byGoClient // a clientConn returns no values
	if r.sender == byGRPC {
		return etcdJob{URLs: r.server.urls, Prefix: l.bucket, Spec: spec, PIDs: r.cluster.pids()}.run(ctx, s)
	}
	return loadgen.Run(ctx, spec, r.dialer(s, l), loadgen.Options{PIDs: r.cluster.pids()})
}
