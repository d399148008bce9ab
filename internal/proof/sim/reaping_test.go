package sim

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/checker"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/internal/proof/workload"
)

// Deleted keys leave no record on any node, also in a bucket that has fewer replicas than it had at the time of a delete.
func TestTombstonesAreReaped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(Plan{Seed: 1, Nodes: 3, Zones: 1, Parts: 8, Reap: time.Second}, slog.New(slog.DiscardHandler))
		defer func() {
			if err := w.close(); err != nil {
				t.Error(err)
			}
		}()
		if err := errors.Join(w.startAll(), w.ready()); err != nil {
			t.Fatal(err)
		}
		expect := func(request, body string, want int) string {
			t.Helper()
			_, status, answer := timed(t, w, w.members[0], request, body)
			if status != want {
				t.Fatalf("%s: %d %s, want %d", request, status, answer, want)
			}
			return answer
		}
		expect("PUT /kv/narrow/old?w=all", "v", 204)
		expect("DELETE /kv/narrow/old?w=all", "", 204)
		expect("PUT /buckets/narrow", `{"n":2}`, 202)
		poll.Eventually(t, time.Minute, "the bucket has two replicas", func() error { return w.bucketHas("narrow", 2) })

		buckets := []string{"b", "narrow"}
		deleted := [][2]string{{"narrow", "old"}}
		for _, bucket := range buckets {
			for i := range 20 {
				expect(fmt.Sprintf("PUT /kv/%s/k%d?w=all", bucket, i), "v", 204)
				expect(fmt.Sprintf("DELETE /kv/%s/k%d?w=all", bucket, i), "", 204)
				if i > 0 {
					deleted = append(deleted, [2]string{bucket, fmt.Sprint("k", i)})
				}
			}
			expect("PUT /kv/"+bucket+"/k0?w=all", "again", 204)
		}
		poll.Eventually(t, time.Minute, "the tombstones are reaped", func() error { return w.holdsNone(deleted) })
		if err := w.sumIs("dunlin_storage_keys", 5); err != nil { // the keys that live, on three replicas and on two
			t.Fatal(err)
		}
		for _, bucket := range buckets {
			if value := expect("GET /kv/"+bucket+"/k0?r=all", "", 200); value != "again" {
				t.Fatalf("the key that was written again reads %q", value)
			}
			expect("GET /kv/"+bucket+"/k1?r=all", "", 404)
			expect("DELETE /kv/"+bucket+"/k0?w=all", "", 204)
		}
		// The bytes include tombstones, also those on a node that no longer owns their key.
		poll.Eventually(t, time.Minute, "all stores are empty", func() error { return w.sumIs("dunlin_storage_data_bytes", 0) })
	})
}

// bucketHas returns an error until no change is under way, and each node names n replicas for a key of the bucket.
func (w *world) bucketHas(bucket string, n int) error {
	for _, m := range w.members {
		transfers, err := get(w.observer, m.url()+"/cluster/transfers")
		k, _ := workload.Inspect(w.observer, m.url(), bucket, "k0")
		primaries := slices.DeleteFunc(k.Replicas, func(r checker.Replica) bool { return !r.Primary })
		if err != nil || len(liveOf(transfers)) != 1 || len(primaries) != n {
			return fmt.Errorf("%s names %d replicas: %s, %v", m.name, len(primaries), transfers, err)
		}
	}
	return nil
}

// holdsNone returns an error while a node holds a record of one of the keys, which are given with their buckets.
func (w *world) holdsNone(keys [][2]string) error {
	for _, at := range keys {
		k, err := workload.Inspect(w.observer, w.members[0].url(), at[0], at[1])
		if err != nil {
			return err
		}
		for _, r := range k.Replicas {
			if r.Digest != "" {
				return fmt.Errorf("%s holds a record of %s", r.Node, at)
			}
		}
	}
	return nil
}

// sumIs returns an error unless a gauge of all nodes adds up to want.
func (w *world) sumIs(gauge string, want float64) error {
	sum, err := w.sumOf(gauge, w.members)
	if err == nil && sum != want {
		return fmt.Errorf("%s adds up to %v, want %v", gauge, sum, want)
	}
	return err
}

func (w *world) sumOf(gauge string, members []*member) (sum float64, err error) {
	for _, m := range members {
		metrics, err := get(w.observer, m.url()+"/metrics")
		if err != nil {
			return 0, err
		}
		_, rest, _ := strings.Cut(metrics, "\n"+gauge+" ")
		text, _, _ := strings.Cut(rest, "\n")
		value, err := strconv.ParseFloat(text, 64)
		if err != nil {
			return 0, fmt.Errorf("%s of %s: %w", gauge, m.name, err)
		}
		sum += value
	}
	return sum, nil
}
