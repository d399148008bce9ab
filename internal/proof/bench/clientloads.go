package main

import (
	"cmp"
	"flag"
	"fmt"
	"slices"
	"strings"

	"github.com/dunlindb/dunlin/internal/proof/loadgen"
)

const (
	manyKeys   = 20_000 // the default of --keys for --clients
	busyKeys   = 300
	busyWrites = 70 // of each busy key before the measurement: more than the 64 requests that a key remembers
	busyBucket = "busy"
	batchPuts  = 50
)

// clientLoad is a closed loop of --clients and --profile.
type clientLoad struct {
	flag string // its name in --loads
	name string
	// bucket has the load's keys. A key costs more with each request that it remembers, so loads that write much share only busy keys.
	bucket string
	mix    loadgen.Mix
	dist   string     // "": uniform
	call   clientCall // nil: PUT and GET, which all servers have
	batch  bool       // each call writes batchPuts keys
	single bool       // the load has one caller, and its latency counts
}

var (
	onlyPuts    = loadgen.Mix{loadgen.Put: 1}
	onlyGets    = loadgen.Mix{loadgen.Get: 1}
	putsAndGets = loadgen.Mix{loadgen.Put: 1, loadgen.Get: 1}
)

// clientLoads are in the order of measurement. Single callers follow reads, which leave no compaction behind.
var clientLoads = []clientLoad{
	{flag: "get", name: "get, many keys", bucket: "many", mix: onlyGets},
	{flag: "busy-get", name: "get, busy keys", bucket: busyBucket, mix: onlyGets},
	{flag: "single-get", name: "get, one caller", bucket: "many", mix: onlyGets, single: true},
	{flag: "single-put", name: "put, one caller", bucket: "many", mix: onlyPuts, single: true},
	{flag: "put", name: "put, many keys", bucket: "many", mix: onlyPuts},
	{flag: "busy-put", name: "put, busy keys", bucket: busyBucket, mix: onlyPuts},
	{flag: "zipfian", name: "put and get, zipfian", bucket: "zipfian", mix: putsAndGets, dist: loadgen.Zipfian},
	{flag: "busy-batch", name: "put in a batch, busy keys", bucket: busyBucket, mix: onlyPuts, call: (*clientConn).putBatch, batch: true},
	{flag: "batch", name: "put in a batch, many keys", bucket: "batch", mix: onlyPuts, call: (*clientConn).putBatch, batch: true},
	{flag: "update", name: "update", bucket: "update", mix: onlyPuts, call: (*clientConn).update},
	{flag: "increment", name: "increment", bucket: counterBucket, mix: onlyPuts, call: (*clientConn).increment},
}

// clientFlags defines --loads.
func (s *settings) clientFlags(f *flag.FlagSet) {
	var names []string
	for _, l := range clientLoads {
		names = append(names, l.flag)
	}
	all := strings.Join(names, ", ")
	s.loads = clientLoads
	f.Func("loads", "comma `list` of the clients' loads, for --clients and --profile: "+all+"; default: all", func(list string) error {
		chosen := strings.Split(list, ",")
		for _, name := range chosen {
			if !slices.Contains(names, name) {
				return fmt.Errorf("%q is none of %s", name, all)
			}
		}
		s.loads = slices.DeleteFunc(slices.Clone(clientLoads), func(l clientLoad) bool { return !slices.Contains(chosen, l.flag) })
		return nil
	})
}

func (l clientLoad) spec(s settings) loadgen.Spec {
	spec := s.spec()
	spec.Mix, spec.Dist = l.mix, cmp.Or(l.dist, loadgen.Uniform)
	if l.bucket == busyBucket {
		spec.Keys, spec.Verify = busyKeys, false // a batch writes one key's value to other keys, too
	}
	switch {
	case l.single:
		spec.Connections = 1
	case l.batch:
		spec.Connections = batchConnections
	}
	return spec
}

// filling returns the load that writes l's keys before the measurement, and how often it writes each key.
func (l clientLoad) filling() (fill clientLoad, times int) {
	fill = clientLoad{bucket: l.bucket, mix: onlyPuts}
	switch l.bucket {
	case counterBucket:
		return l, 1
	case busyBucket:
		return fill, busyWrites
	}
	return fill, 1
}
