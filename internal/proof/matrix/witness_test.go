package matrix

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/catalog/access"
)

// The functions of this file prepare and inspect a cluster through n2.

// absent is the value of a key that has none.
const absent = "(absent)"

// ask repeats a request of the witness until it gets an answer.
func ask[T any](x *cell, request func(context.Context) (T, error)) (answer T) {
	x.Helper()
	await(x.T, "n2 answers", func(ctx context.Context) (err error) {
		answer, err = request(ctx)
		return err
	})
	return answer
}

// becomes waits until n2 shows a state. It is for what spreads between nodes without a quorum: properties, users and members.
func (x *cell) becomes(what string, want any, read func() any) {
	x.Helper()
	await(x.T, fmt.Sprintf("%s is %v", what, want), func(context.Context) error {
		if got := read(); fmt.Sprint(got) != fmt.Sprint(want) {
			return fmt.Errorf("it is %v", got)
		}
		return nil
	})
}

// object reads a key. It returns nil if the key is absent.
func (x *cell) object(bucket, key string) *client.Object {
	x.Helper()
	return ask(x, func(ctx context.Context) (*client.Object, error) {
		o, err := x.witness.Bucket(bucket).Get(ctx, key, client.Read{})
		if errors.Is(err, client.ErrNotFound) {
			return nil, nil
		}
		return o, err
	})
}

// holds checks that a key has one value, and no sibling.
func (x *cell) holds(bucket, key, want string) {
	x.Helper()
	got := []string{absent}
	if o := x.object(bucket, key); o != nil {
		got = nil
		for _, s := range o.Siblings {
			got = append(got, strings.TrimSpace(string(s.Value)))
		}
	}
	x.equal(bucket+"/"+key, got, []string{want})
}

// put stores a value in place of what the key has.
func (x *cell) put(bucket, key, value string) {
	x.Helper()
	opt := client.Write{Replace: true, IdempotencyKey: client.NewIdempotencyKey()}
	ask(x, func(ctx context.Context) (*client.Written, error) {
		return x.witness.Bucket(bucket).Put(ctx, key, []byte(value), opt)
	})
}

// batch runs operations, each of them once.
func (x *cell) batch(ops []client.Op) {
	x.Helper()
	for i := range ops {
		ops[i].IdempotencyKey = client.NewIdempotencyKey()
	}
	await(x.T, "n2 has run the batch", func(ctx context.Context) error {
		results, err := x.witness.Batch(ctx, ops, client.Batch{})
		if err != nil {
			return err
		}
		var failed []client.Op
		for i, r := range results {
			if r.Problem != nil {
				failed, err = append(failed, ops[i]), r.Problem
			}
		}
		ops = failed
		return err
	})
}

// hold takes a lock in the bucket strong until the cell ends.
func (x *cell) hold(key, holder string) {
	x.Helper()
	lock := ask(x, func(context.Context) (*client.Lock, error) {
		return x.witness.Bucket("strong").Lock(x.Context(), key, client.LockOptions{Holder: holder, TTL: time.Hour, NoWait: true})
	})
	x.Cleanup(func() { _ = lock.Unlock(x.Context()) }) // no other cell uses the key
}

func (x *cell) setProperties(bucket string, p client.Properties) {
	x.Helper()
	ask(x, func(ctx context.Context) (bool, error) { return x.witness.Bucket(bucket).SetProperties(ctx, p) })
}

func (x *cell) property(bucket, name string) any {
	x.Helper()
	return ask(x, x.witness.Bucket(bucket).Properties)[name]
}

// record is a key with its value, as import and export have it.
type record struct {
	Key   string `json:"key"`
	Value string `json:"value"`
}

// records returns n records in the order of their keys. Each value has the size given, and differs from the others.
func records(n, size int) (out []record) {
	for i := range n {
		out = append(out, record{fmt.Sprintf("k%04d", i), fmt.Sprintf("%0*d", size, i)})
	}
	return out
}

func (x *cell) fill(bucket string, records []record) {
	x.Helper()
	for part := range slices.Chunk(records, 200) {
		var ops []client.Op
		for _, r := range part {
			ops = append(ops, client.Op{Op: "put", Bucket: bucket, Key: r.Key, Value: []byte(r.Value)})
		}
		x.batch(ops)
	}
}

// list returns the records of a bucket. A key with siblings has an empty value.
func (x *cell) list(bucket string) []record {
	x.Helper()
	return ask(x, func(ctx context.Context) (out []record, _ error) {
		for e, err := range x.witness.Bucket(bucket).All(ctx, client.List{Values: true}) {
			if err != nil {
				return nil, err
			}
			out = append(out, record{e.Key, string(e.Value)})
		}
		return out, nil
	})
}

// sameRecords fails the cell at the first record that differs.
func (x *cell) sameRecords(got, want []record) {
	x.Helper()
	for i := range min(len(got), len(want)) {
		x.equal(fmt.Sprint("record ", i), got[i], want[i])
	}
	x.equal("the number of records", len(got), len(want))
}

// operator returns a client of n2 that may manage users.
func (x *cell) operator() *client.Client {
	return connect(x.T, client.Options{Token: access.OperatorCredential(x.secret, time.Now())}, x.urls[1])
}

// aside runs another command than the row's, with only the URL of n2. It returns both streams.
func (x *cell) aside(args ...string) string {
	x.Helper()
	return ask(x, func(ctx context.Context) (string, error) {
		cmd := exec.CommandContext(ctx, x.program, args...)
		cmd.Env = append(x.environ(), "DUNLIN_URL="+x.urls[1])
		out, err := cmd.CombinedOutput()
		if err != nil {
			err = fmt.Errorf("dunlin %v: %w: %s", args, err, out)
		}
		return string(out), err
	})
}

func (x *cell) readFile(path string) string {
	x.Helper()
	text, err := os.ReadFile(path)
	must(x.T, err)
	return string(text)
}
