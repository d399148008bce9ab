// Command etcdload puts a load on etcd through etcd's own client. The benchmark starts it as a process, so that the product's module
// does not need that client. It reads a job from stdin, and writes a loadgen.Result to stdout, both as JSON.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/dunlindb/dunlin/internal/proof/loadgen"
)

const (
	// sharedClients is how many clients the callers share. Each client has a connection to each member, and uses them in turn.
	sharedClients = 3
	opTime        = 20 * time.Second
)

type job struct {
	URLs     []string
	Prefix   string // of all keys
	Spec     loadgen.Spec
	Preloads int   // above 0: write each key so often, and measure nothing
	PIDs     []int // of the members
}

func main() {
	if err := run(context.Background()); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(ctx context.Context) (err error) {
	var j job
	in := json.NewDecoder(os.Stdin)
	in.DisallowUnknownFields()
	if err := in.Decode(&j); err != nil {
		return err
	}
	clients := make([]*clientv3.Client, min(sharedClients, j.Spec.Connections))
	for i := range clients {
		if clients[i], err = clientv3.New(clientv3.Config{Endpoints: j.URLs, DialTimeout: opTime}); err != nil {
			return err
		}
		defer clients[i].Close()
	}
	dial := func(_ context.Context, i int) (loadgen.Conn, error) {
		return caller{clients[i%len(clients)], j.Prefix}, nil
	}
	for range j.Preloads {
		if err := loadgen.Preload(ctx, j.Spec, dial, new(atomic.Int64)); err != nil {
			return err
		}
	}
	var result *loadgen.Result
	if j.Preloads == 0 {
		if result, err = loadgen.Run(ctx, j.Spec, dial, loadgen.Options{PIDs: j.PIDs}); err != nil {
			return err
		}
	}
	return json.NewEncoder(os.Stdout).Encode(result)
}

type caller struct {
	client *clientv3.Client
	prefix string
}

// Do does a put, or a linearizable get.
func (c caller) Do(op *loadgen.Op) loadgen.Answer {
	ctx, cancel := context.WithTimeout(context.Background(), opTime)
	defer cancel()
	key := c.prefix + "/" + string(op.Key)
	request := clientv3.OpGet(key)
	if op.Kind == loadgen.Put {
		request = clientv3.OpPut(key, string(op.Value))
	}
	answer, err := c.client.Do(ctx, request)
	switch {
	case err != nil:
		return loadgen.Answer{Class: loadgen.Failed, Reason: "error", Detail: err.Error()}
	case op.Kind == loadgen.Put:
		return loadgen.Answer{Reason: "ok"}
	case len(answer.Get().Kvs) == 0:
		return loadgen.Answer{Class: loadgen.Missing, Reason: "absent"}
	}
	return loadgen.Answer{Reason: "ok", Value: answer.Get().Kvs[0].Value}
}

// Close leaves the shared client open.
func (caller) Close() {}
