package main

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/proof/loadgen"
)

const counterBucket = "counters"

// counterLoad is one row of the table of counters.
type counterLoad struct {
	name    string
	server  *server
	cluster *cluster
	keys    int
	dial    loadgen.Dialer
}

// counterCosts is what increments cost.
type counterCosts struct {
	Settings settings `json:"settings"`
	Machine  machine  `json:"machine"`
	Versions []string `json:"versions"`
	Runs     runs     `json:"runs"` // each round begins with the PUT
}

const loadPlainPut = "PUT, many keys"

// measureCounters measures increments of Dunlin beside its PUT and, if etcd is installed, beside etcd's transactions.
func measureCounters(ctx context.Context, w *testCluster) (results, error) {
	if err := w.start(ctx); err != nil {
		return nil, err
	}
	s := w.settings
	out := &counterCosts{Settings: s, Machine: thisMachine(), Versions: []string{base + ": " + w.server.version}}
	loads, err := dunlinCounters(ctx, w)
	if err != nil {
		return nil, err
	}
	switch v, err := etcd(ctx, s, "WAL synced for each batch"); {
	case errors.Is(err, exec.ErrNotFound):
		fmt.Fprintf(w.progress, "etcd is left out: %v\n", err)
	case err != nil:
		return nil, err
	default:
		v.name = "etcd"
		c, err := startCluster(ctx, v, filepath.Join(s.data, v.name))
		if err != nil {
			return nil, fmt.Errorf("etcd: %w", err)
		}
		defer func() { _ = c.stop() }() // the figures stand, however it ends
		out.Versions = append(out.Versions, "etcd: "+v.version)
		loads = append(loads, counterLoad{"etcd: compare and swap, one key", v, c, 1, etcdIncrements(v.loads[0].dial)})
	}
	for round := 1; round <= s.Rounds; round++ {
		for i, l := range loads {
			spec := s.spec()
			spec.Mix, spec.Keys, spec.Seed = loadgen.Mix{loadgen.Put: 1}, l.keys, uint64(100*round+i)
			r, err := loadgen.Run(ctx, spec, l.dial, loadgen.Options{PIDs: l.cluster.pids()})
			if err != nil {
				return nil, fmt.Errorf("%s: %w", l.name, err)
			}
			if r.Cut {
				return nil, context.Cause(ctx)
			}
			m := measured(round, l.server.name, l.name, r)
			out.Runs = append(out.Runs, m)
			fmt.Fprintf(w.progress, "round %d  %-40s %8.0f/s  cpu %7.1f us/op  errors %d %v\n", round, l.name, m.Rate, m.CPU, m.Errors, r.Failures)
		}
	}
	return out, nil
}

// dunlinCounters makes a counter of each key, and returns Dunlin's loads.
func dunlinCounters(ctx context.Context, w *testCluster) ([]counterLoad, error) {
	admin, err := client.New(w.server.urls[:1], client.Options{})
	if err != nil {
		return nil, err
	}
	defer admin.Close()
	if _, err := admin.Bucket(counterBucket).SetProperties(ctx, client.Properties{"type": "counter"}); err != nil {
		return nil, err
	}
	urls, keys := w.server.target.URLs, w.settings.Keys
	if err := loadgen.Preload(ctx, w.settings.spec(), increments(urls, "many-", false), new(atomic.Int64)); err != nil {
		return nil, err
	}
	return []counterLoad{
		{loadPlainPut, w.server, w.cluster, keys, w.server.loads[0].dial},
		{"increment, many keys", w.server, w.cluster, keys, increments(urls, "many-", false)},
		{"increment, one key", w.server, w.cluster, 1, increments(urls, "hot-", false)},
		{"increment, one key, `Idempotency-Key`", w.server, w.cluster, 1, increments(urls, "receipts-", true)},
	}, nil
}

// increments makes connections that add 1 to the counter of an operation's key, which gets a prefix.
func increments(urls []*url.URL, prefix string, idempotent bool) loadgen.Dialer {
	return func(ctx context.Context, i int) (loadgen.Conn, error) {
		base := urls[i%len(urls)]
		h, err := loadgen.DialHTTP(ctx, base, opTime, "")
		if err != nil {
			return nil, err
		}
		c := &incrementConn{HTTPConn: h, host: base.Host, prefix: prefix}
		if idempotent {
			c.name = rand.Text()
		}
		return c, nil
	}
}

type incrementConn struct {
	*loadgen.HTTPConn
	host, prefix string
	name         string // of its Idempotency-Keys; "": it sends none
	sent         int
	request      []byte
}

// Do adds 1.
func (c *incrementConn) Do(op *loadgen.Op) loadgen.Answer {
	r := fmt.Appendf(c.request[:0], "POST /kv/%s/%s%s?add=1&w=2&r=2 HTTP/1.1\r\nHost: %s\r\n", counterBucket, c.prefix, op.Key, c.host)
	if c.sent++; c.name != "" {
		r = fmt.Appendf(r, "Idempotency-Key: %s-%d\r\n", c.name, c.sent)
	}
	c.request = append(r, "Content-Length: 0\r\n\r\n"...)
	return answerOf(c.HTTPConn.Do(c.request))
}

// answerOf judges an exchange that must end with 200.
func answerOf(a loadgen.HTTPAnswer, err error) loadgen.Answer {
	if err != nil {
		return loadgen.Lost(err)
	}
	out := loadgen.Answer{Reason: strconv.Itoa(a.Status), Close: a.Close}
	if a.Status != 200 {
		out.Class, out.Detail = loadgen.Failed, string(a.Body[:min(len(a.Body), 300)])
	}
	return out
}

// etcdIncrements turns etcd's connections into such that add 1 to one key.
func etcdIncrements(dial loadgen.Dialer) loadgen.Dialer {
	return func(ctx context.Context, i int) (loadgen.Conn, error) {
		c, err := dial(ctx, i)
		if err != nil {
			return nil, err
		}
		return &etcdCounterConn{etcdConn: c.(*etcdConn)}, nil
	}
}

// etcdCounterConn increments by transactions. Each writes the next count if the key is unchanged, and reads the key otherwise.
type etcdCounterConn struct {
	*etcdConn
	count, revision int64 // as last seen
}

// Do repeats the transaction until it succeeds.
func (c *etcdCounterConn) Do(op *loadgen.Op) loadgen.Answer {
	key := base64.StdEncoding.EncodeToString(op.Key)
	for {
		next := base64.StdEncoding.EncodeToString(strconv.AppendInt(nil, c.count+1, 10))
		c.body = fmt.Appendf(c.body[:0], `{"compare":[{"key":%q,"target":"MOD","mod_revision":%d}],`+
			`"success":[{"request_put":{"key":%[1]q,"value":%[3]q}}],"failure":[{"request_range":{"key":%[1]q}}]}`, key, c.revision, next)
		a, err := c.post("/v3/kv/txn")
		out := answerOf(a, err)
		if out.Class != loadgen.OK {
			return out
		}
		if done, err := c.learn(a.Body); err != nil {
			return loadgen.Answer{Class: loadgen.Failed, Reason: "unreadable", Detail: err.Error()}
		} else if done {
			return out
		}
	}
}

// learn notes what the answer to a transaction says of the key.
func (c *etcdCounterConn) learn(body []byte) (succeeded bool, err error) {
	var txn struct {
		Header struct {
			Revision int64 `json:",string"`
		}
		Succeeded bool
		Responses []struct {
			Range struct {
				KVs []struct {
					Revision int64 `json:"mod_revision,string"`
					Value    []byte
				}
			} `json:"response_range"`
		}
	}
	switch err := json.Unmarshal(body, &txn); {
	case err != nil:
		return false, err
	case txn.Succeeded:
		c.count, c.revision = c.count+1, txn.Header.Revision
		return true, nil
	case len(txn.Responses) != 1 || len(txn.Responses[0].Range.KVs) != 1:
		return false, errors.New("a failed transaction has not read the key")
	}
	kv := txn.Responses[0].Range.KVs[0]
	c.revision = kv.Revision
	c.count, err = strconv.ParseInt(string(kv.Value), 10, 64)
	return false, err
}

func (c *counterCosts) markdown() string {
	var b strings.Builder
	s := c.Settings
	fmt.Fprintf(&b, "Measured on %v. Three processes each, %d connections; many keys are %d, and a PUT has %d bytes; %s of %v after %v. Median (least–most).\n\n",
		c.Machine, s.Connections, s.Keys, s.Value, s.inRounds(), s.Window, s.Warmup)
	b.WriteString(preliminary("other work", median(c.Runs.values("", func(m measurement) float64 { return m.Other }))))
	for _, v := range c.Versions {
		fmt.Fprintf(&b, "- %s\n", v)
	}
	b.WriteString("\n| load | operations per second | CPU of the servers, us per operation | CPU relative to the PUT in the same round | errors |\n| --- | --- | --- | --- | --- |\n")
	puts := c.Runs.values(loadPlainPut, cpuOf)
	for _, first := range c.Runs[:len(c.Runs)/s.Rounds] {
		ratios, errors := c.Runs.values(first.Load, cpuOf), 0.0
		for round, n := range c.Runs.values(first.Load, func(m measurement) float64 { return float64(m.Errors) }) {
			ratios[round] /= puts[round]
			errors += n
		}
		fmt.Fprintf(&b, "| %s | %s | %s | %s | %.0f |\n", first.Load,
			spread(c.Runs.values(first.Load, rateOf)), spread(c.Runs.values(first.Load, cpuOf)), spread(ratios), errors)
	}
	return b.String()
}
