package main

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/dunlindb/dunlin/internal/proof/loadgen"
)

const (
	// The keys of --ranges are folders of folderKeys keys each. All clusters but the large one have fewKeys.
	folderKeys = 100
	fewKeys    = 100_000
	// rangeKeys is the default of --keys for --ranges.
	rangeKeys = 3_000_000
)

// ranges compares listings with a GET, and with etcd's range requests.
type ranges struct {
	Settings settings `json:"settings"`
	Machine  machine  `json:"machine"`
	Versions []string `json:"versions"`
	Runs     runs     `json:"runs"`
}

// rangeLoad is one kind of request, for a random folder.
type rangeLoad struct {
	name            string
	limit           int // 0: a GET of one key
	reverse, values bool
}

var rangeLoads = []rangeLoad{
	{name: "GET"},
	{name: "20 keys", limit: 20},
	{name: "the last 20", limit: 20, reverse: true},
	{name: "the last 20, with values", limit: 20, reverse: true, values: true},
	{name: "1,000 keys", limit: 1000},
	{name: "10,000 keys", limit: 10_000},
}

func folderName(folder int) string { return fmt.Sprintf("f%06d/", folder) }

func rangeKey(i int) string { return fmt.Sprintf("%s%03d", folderName(i/folderKeys), i%folderKeys) }

// dunlinRequest returns the load's request. A page that is longer than a folder begins at the folder, and has no prefix.
func (l rangeLoad) dunlinRequest(host, folder string) []byte {
	target := fmt.Sprintf("?r=2&limit=%d&values=%t&prefix=%s", l.limit, l.values, folder)
	switch {
	case l.limit == 0:
		target = "/" + folder + "000?r=2"
	case l.limit > folderKeys:
		target = fmt.Sprintf("?r=2&limit=%d&after=%s", l.limit, folder)
	case l.reverse:
		target += "&reverse=true"
	}
	return fmt.Appendf(nil, "GET /kv/batches%s HTTP/1.1\r\nHost: %s\r\n\r\n", target, host)
}

func (l rangeLoad) etcdRequest(host, folder string) []byte {
	encode := func(s string) string { return base64.StdEncoding.EncodeToString([]byte(s)) }
	end, order := folder+"~", "NONE"
	if l.limit > folderKeys {
		end = "g"
	}
	if l.reverse {
		order = "DESCEND"
	}
	body := fmt.Sprintf(`{"key":%q,"range_end":%q,"limit":%d,"keys_only":%t,"sort_order":%q}`,
		encode(folder), encode(end), l.limit, !l.values, order)
	if l.limit == 0 {
		body = fmt.Sprintf(`{"key":%q}`, encode(folder+"000"))
	}
	return fmt.Appendf(nil, "POST /v3/kv/range HTTP/1.1\r\nHost: %s\r\nContent-Length: %d\r\n\r\n%s", host, len(body), body)
}

// full reports whether an answer has as many keys as the load asks for.
func (l rangeLoad) full(answer []byte, etcd bool) bool {
	switch {
	case etcd || l.values:
		return bytes.Count(answer, []byte(`"key":`)) == max(l.limit, 1)
	case l.limit == 0:
		return len(answer) > 0
	}
	keys, _, _ := bytes.Cut(answer, []byte("]"))
	return bytes.Count(keys, []byte("/")) == l.limit
}

// rangeTarget is a cluster with its number of keys.
type rangeTarget struct {
	server  string // a name in known
	keys    int
	urls    []string
	cluster *cluster
}

func (t rangeTarget) name() string { return fmt.Sprintf("%s, %d keys", t.server, t.keys) }

// fill writes the keys in batches, in no order.
func (t rangeTarget) fill(ctx context.Context, value []byte) error {
	load := batchLoads[1]
	if t.server == "etcd" {
		load = batchLoads[0]
	}
	order := rand.New(rand.NewPCG(1, 1)).Perm(t.keys)
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(batchConnections)
	for from := 0; from < t.keys && ctx.Err() == nil; from += batchRecords {
		g.Go(func() error {
			keys := make([]string, batchRecords)
			for i := range keys {
				keys[i] = "spare" + strconv.Itoa(i) // fills up the last batch, behind all folders
				if from+i < t.keys {
					keys[i] = rangeKey(order[from+i])
				}
			}
			res, err := http.Post(t.urls[from%len(t.urls)]+load.path, "application/json", bytes.NewReader(load.body(nil, keys, value)))
			if err != nil {
				return err
			}
			defer res.Body.Close()
			if answer, err := io.ReadAll(res.Body); err != nil || !load.stored(answer) {
				return errors.Join(fmt.Errorf("a batch was not stored: %.300s", answer), err)
			}
			return nil
		})
	}
	return g.Wait()
}

type rangeConn struct {
	rangeTarget
	load rangeLoad
	http *loadgen.HTTPConn
	host string
}

// Do sends the load's request for a random folder that leaves room for a full page.
func (c *rangeConn) Do(*loadgen.Op) loadgen.Answer {
	request, etcd := c.load.dunlinRequest, c.server == "etcd"
	if etcd {
		request = c.load.etcdRequest
	}
	a, err := c.http.Do(request(c.host, folderName(rand.IntN((c.keys-c.load.limit)/folderKeys))))
	if err != nil {
		return loadgen.Lost(err)
	}
	out := loadgen.Answer{Reason: strconv.Itoa(a.Status), Close: a.Close}
	if a.Status != http.StatusOK || !c.load.full(a.Body, etcd) {
		out.Class, out.Detail = loadgen.Failed, string(a.Body[:min(len(a.Body), 300)])
	}
	return out
}

// Close ends the connection.
func (c *rangeConn) Close() { c.http.Close() }

func (t rangeTarget) measure(ctx context.Context, s settings, l rangeLoad, round int) (measurement, error) {
	dial := func(ctx context.Context, i int) (loadgen.Conn, error) {
		base, err := url.Parse(t.urls[i%len(t.urls)])
		if err != nil {
			return nil, err
		}
		h, err := loadgen.DialHTTP(ctx, base, opTime, "")
		if err != nil {
			return nil, err
		}
		return &rangeConn{t, l, h, base.Host}, nil
	}
	spec := s.spec()
	spec.Mix, spec.Seed = loadgen.Mix{loadgen.Put: 1}, uint64(round) // the connections ignore the operation
	r, err := loadgen.Run(ctx, spec, dial, loadgen.Options{PIDs: t.cluster.pids()})
	if err != nil {
		return measurement{}, fmt.Errorf("%s, %s: %w", t.name(), l.name, err)
	}
	if r.Cut {
		return measurement{}, context.Cause(ctx)
	}
	return measured(round, t.name(), l.name, r), nil
}

func measureRanges(ctx context.Context, s settings, progress io.Writer) (_ results, err error) {
	remove, err := s.ownData()
	if err != nil {
		return nil, err
	}
	defer remove()
	out := &ranges{Settings: s, Machine: thisMachine()}
	targets := []rangeTarget{{server: base, keys: fewKeys}, {server: "etcd", keys: fewKeys}}
	if s.earlier != "" {
		targets = append(targets, rangeTarget{server: "dunlin-earlier", keys: fewKeys})
	}
	if s.Keys > fewKeys {
		targets = append(targets, rangeTarget{server: base, keys: s.Keys})
	}
	for i := range targets {
		t := &targets[i]
		s.only = t.server
		servers, failed := installed(ctx, s, progress)
		if failed != nil {
			return nil, failed
		}
		if t.cluster, err = startCluster(ctx, servers[0], filepath.Join(s.data, strconv.Itoa(i))); err != nil {
			return nil, fmt.Errorf("%s: %w", t.name(), err)
		}
		defer func() { err = errors.Join(err, t.cluster.stop()) }()
		if version, _, _ := strings.Cut(servers[0].version, ";"); t.keys == fewKeys {
			out.Versions = append(out.Versions, t.server+": "+version)
		}
		fmt.Fprintln(progress, "filling", t.name())
		t.urls = servers[0].urls
		if err := t.fill(ctx, bytes.Repeat([]byte("v"), s.Value)); err != nil {
			return nil, fmt.Errorf("%s: %w", t.name(), err)
		}
	}
	for round := 1; round <= s.Rounds; round++ {
		for _, l := range rangeLoads {
			for _, t := range targets {
				if l.reverse && t.server == "dunlin-earlier" {
					continue
				}
				m, err := t.measure(ctx, s, l, round)
				if err != nil {
					return nil, fmt.Errorf("round %d: %w", round, err)
				}
				fmt.Fprintf(progress, "round %d  %-30s %-26s cpu %8.0f us  errors %d\n", round, m.Server, m.Load, m.CPU, m.Errors)
				out.Runs = append(out.Runs, m)
			}
		}
	}
	return out, nil
}

func (r *ranges) markdown() string {
	var out strings.Builder
	s := r.Settings
	fmt.Fprintf(&out, "Measured on %v. Three processes each, %d connections, values of %d bytes; %s of %v after %v. "+
		"Median (least–most).\n\n", r.Machine, s.Connections, s.Value, s.inRounds(), s.Window, s.Warmup)
	out.WriteString(preliminary("other work", median(r.Runs.values("", func(m measurement) float64 { return m.Other }))))
	for _, v := range r.Versions {
		fmt.Fprintf(&out, "- %s\n", v)
	}
	var loads []string
	for _, l := range rangeLoads {
		loads = append(loads, l.name)
	}
	tables := report{Runs: r.Runs}
	tables.table(&out, "CPU of the three servers, us per request", tables.servers(), loads, func(server, load string) string {
		return spread(r.Runs.of(server).values(load, cpuOf))
	})
	tables.table(&out, "in GETs of the same cluster and round", tables.servers(), loads[1:], func(server, load string) string {
		gets, costs := r.Runs.of(server).values(loads[0], cpuOf), r.Runs.of(server).values(load, cpuOf)
		for round := range costs {
			costs[round] /= gets[round]
		}
		return spread(costs)
	})
	var failed int64
	for _, m := range r.Runs {
		failed += m.Errors
	}
	fmt.Fprintf(&out, "\nRequests that failed, or got a short page: %d.\n", failed)
	return out.String()
}
