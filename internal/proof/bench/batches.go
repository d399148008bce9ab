package main

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/url"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/dunlindb/dunlin/internal/proof/loadgen"
)

const (
	// batchRecords is the size of a request: the most that etcd allows in a transaction by default.
	batchRecords = 128
	// batchValue and batchConnections are the defaults of --value and --connections for --batches and --ranges.
	batchValue       = 200
	batchConnections = 4
)

// batchDefaults replaces the defaults of flags that were not given.
func (s *settings) batchDefaults(f *flag.FlagSet) {
	if !given(f, "value") {
		s.Value = batchValue
	}
	if !given(f, "connections") {
		s.Connections = batchConnections
	}
}

// batches compares Dunlin's POST /batch with etcd's transactions. Rates, CPU and errors count records, not requests.
type batches struct {
	Settings settings `json:"settings"`
	Machine  machine  `json:"machine"`
	Versions []string `json:"versions"`
	Runs     runs     `json:"runs"`
}

// batchLoad is one way to write many records to a server. Each load has a cluster of its own.
type batchLoad struct {
	name   string
	server string // a name in known
	path   string
	body   func(b []byte, keys []string, value []byte) []byte
	stored func(answer []byte) bool // reports whether an answer with status 200 confirms all records
}

var batchLoads = []batchLoad{
	{"etcd, transactions", "etcd", "/v3/kv/txn", etcdTransaction, func(answer []byte) bool { return bytes.Contains(answer, []byte(`"succeeded":true`)) }},
	{"dunlin, `POST /batch`", "dunlin", "/batch?w=2", dunlinBatch(false), allStored},
	{"dunlin, with `idempotency_key`", "dunlin", "/batch?w=2", dunlinBatch(true), allStored},
}

func etcdTransaction(b []byte, keys []string, value []byte) []byte {
	b = append(b, `{"success":[`...)
	encoded := base64.StdEncoding.EncodeToString(value)
	for _, key := range keys {
		b = fmt.Appendf(b, `{"requestPut":{"key":"%s","value":"%s"}},`, base64.StdEncoding.EncodeToString([]byte(key)), encoded)
	}
	return append(b[:len(b)-1], "]}"...)
}

// dunlinBatch sends values in base64, as etcd's gateway requires, into a bucket with the default properties.
func dunlinBatch(idempotent bool) func([]byte, []string, []byte) []byte {
	return func(b []byte, keys []string, value []byte) []byte {
		encoded := base64.StdEncoding.EncodeToString(value)
		for _, key := range keys {
			b = fmt.Appendf(b, `{"op":"put","bucket":"batches","key":"%s","encoding":"base64","value":"%s"`, key, encoded)
			if idempotent {
				b = fmt.Appendf(b, `,"idempotency_key":"%s"`, key)
			}
			b = append(b, "}\n"...)
		}
		return b
	}
}

func allStored(answer []byte) bool {
	return bytes.Count(answer, []byte(`{"status":204,`)) == batchRecords
}

// dialer returns connections on which each operation writes batchRecords new keys, in no order.
func (l batchLoad) dialer(urls []string) loadgen.Dialer {
	written := new(atomic.Uint64)
	return func(ctx context.Context, i int) (loadgen.Conn, error) {
		base, err := url.Parse(urls[i%len(urls)])
		if err != nil {
			return nil, err
		}
		h, err := loadgen.DialHTTP(ctx, base, opTime, "")
		if err != nil {
			return nil, err
		}
		return &batchConn{load: l, http: h, host: base.Host, written: written}, nil
	}
}

type batchConn struct {
	load          batchLoad
	http          *loadgen.HTTPConn
	host          string
	written       *atomic.Uint64 // keys of all connections
	request, body []byte
}

// Do writes op.Value under batchRecords keys.
func (c *batchConn) Do(op *loadgen.Op) loadgen.Answer {
	keys := make([]string, batchRecords)
	for i := range keys {
		keys[i] = fmt.Sprintf("%016x", c.written.Add(1)*0x9e3779b97f4a7c15) // an odd factor permutes the numbers
	}
	c.body = c.load.body(c.body[:0], keys, op.Value)
	c.request = fmt.Appendf(c.request[:0], "POST %s HTTP/1.1\r\nHost: %s\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s",
		c.load.path, c.host, len(c.body), c.body)
	a, err := c.http.Do(c.request)
	if err != nil {
		return loadgen.Lost(err)
	}
	out := loadgen.Answer{Reason: strconv.Itoa(a.Status), Close: a.Close}
	if a.Status != 200 || !c.load.stored(a.Body) {
		out.Class, out.Detail = loadgen.Failed, string(a.Body[:min(len(a.Body), 300)])
	}
	return out
}

// Close ends the connection.
func (c *batchConn) Close() { c.http.Close() }

// batchTarget is a load with its running cluster.
type batchTarget struct {
	name    string
	cluster *cluster
	dial    loadgen.Dialer
}

func measureBatches(ctx context.Context, s settings, progress io.Writer) (_ results, err error) {
	remove, err := s.ownData()
	if err != nil {
		return nil, err
	}
	defer remove()
	out := &batches{Settings: s, Machine: thisMachine()}
	var targets []batchTarget
	defer func() {
		for _, t := range targets {
			err = errors.Join(err, t.cluster.stop())
		}
	}()
	for i, l := range batchLoads {
		s.only = l.server
		servers, err := installed(ctx, s, progress)
		if err != nil {
			return nil, err
		}
		v := servers[0]
		c, err := startCluster(ctx, v, filepath.Join(s.data, strconv.Itoa(i)))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", l.name, err)
		}
		targets = append(targets, batchTarget{l.name, c, l.dialer(v.urls)})
		if version, _, _ := strings.Cut(v.version, ";"); i == 0 || l.server != batchLoads[i-1].server {
			out.Versions = append(out.Versions, version)
		}
	}
	for round := 1; round <= s.Rounds; round++ {
		for i := range targets {
			m, err := targets[(i+round)%len(targets)].measure(ctx, s, round) // each comes after each other one
			if err != nil {
				return nil, fmt.Errorf("round %d: %w", round, err)
			}
			fmt.Fprintf(progress, "round %d  %-32s %8.0f records/s  cpu %6.1f us/record  errors %d\n", round, m.Server, m.Rate, m.CPU, m.Errors)
			out.Runs = append(out.Runs, m)
		}
	}
	return out, nil
}

func (t batchTarget) measure(ctx context.Context, s settings, round int) (measurement, error) {
	spec := s.spec()
	spec.Mix, spec.Seed = loadgen.Mix{loadgen.Put: 1}, uint64(round)
	r, err := loadgen.Run(ctx, spec, t.dial, loadgen.Options{PIDs: t.cluster.pids()})
	if err != nil {
		return measurement{}, fmt.Errorf("%s: %w", t.name, err)
	}
	if r.Cut {
		return measurement{}, context.Cause(ctx)
	}
	return measured(round, t.name, loadPut, r).perRecord(batchRecords), nil
}

// perRecord converts the figures of requests with n records each to those of records. The latency stays that of a request.
func (m measurement) perRecord(n float64) measurement {
	m.Rate, m.Errors = m.Rate*n, m.Errors*int64(n)
	m.CPU, m.Flush, m.Bytes = m.CPU/n, m.Flush/n, m.Bytes/n
	return m
}

func (b *batches) markdown() string {
	var out strings.Builder
	s := b.Settings
	fmt.Fprintf(&out, "Measured on %v. Three processes each, %d connections, requests of %d new keys with values of %d bytes; %s of %v after %v. Median (least–most).\n\n",
		b.Machine, s.Connections, batchRecords, s.Value, s.inRounds(), s.Window, s.Warmup)
	out.WriteString(preliminary("other work", median(b.Runs.values("", func(m measurement) float64 { return m.Other }))))
	for _, v := range b.Versions {
		fmt.Fprintf(&out, "- %s\n", v)
	}
	out.WriteString("\n| | CPU of the three servers, us per record | over etcd's in the same round | records per second | records in failed requests |\n| --- | --- | --- | --- | --- |\n")
	for _, l := range batchLoads {
		of, failed := b.Runs.of(l.name), int64(0)
		for _, m := range of {
			failed += m.Errors
		}
		fmt.Fprintf(&out, "| %s | %s | %s | %s | %d |\n", l.name, spread(of.values(loadPut, cpuOf)),
			spread(of.ratios(b.Runs.of(batchLoads[0].name), loadPut)), spread(of.values(loadPut, rateOf)), failed)
	}
	return out.String()
}
