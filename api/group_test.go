package api

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/dunlindb/dunlin/coordinator"
	"github.com/dunlindb/dunlin/internal/proof/tier"
)

// GetGroup leaves the keys that begin with "odd" to Get, and all keys while calls block or fail.
func (k *replicaKV) GetGroup(ctx context.Context, reqs []coordinator.GetRequest) []*coordinator.GetResult {
	k.groups.Add(1)
	results := make([]*coordinator.GetResult, len(reqs))
	for i, req := range reqs {
		if k.block != nil || k.low || strings.HasPrefix(req.Key, "odd") {
			continue
		}
		if res, err := k.Get(ctx, req); err == nil {
			results[i] = &res
		}
	}
	return results
}

func (k *replicaKV) PutGroup(ctx context.Context, reqs []coordinator.PutRequest, done func(int, coordinator.PutResult, error)) {
	k.groups.Add(1)
	var all sync.WaitGroup
	defer all.Wait()
	for i, req := range reqs {
		if k.block == nil || req.Key == "panic" {
			res, err := k.Put(ctx, req)
			done(i, res, err)
			continue
		}
		all.Go(func() {
			res, err := k.Put(ctx, req)
			done(i, res, err)
		})
	}
}

// randomBatch has lines of each sort, some of them on the same key.
func randomBatch(rnd *rand.Rand) string {
	var body strings.Builder
	for range 1 + rnd.IntN(300) {
		v := rnd.IntN(3)
		fields := []string{
			`"op":"get"`, `"op":"get"`, `"op":"delete"`, `"op":"put"`, `"op":"change","add":1`,
			fmt.Sprintf(`"op":"put","value":"v%d"`, v),
			fmt.Sprintf(`"op":"put","value":"v%d","if_none_match":"*"`, v),
			fmt.Sprintf(`"op":"put","value":"v%d","idempotency_key":"i%d"`, v, rnd.IntN(2)),
			fmt.Sprintf(`"op":"put","value":"v%d","idempotency_key":"c%d","if_none_match":"*"`, v, v),
		}
		prefix := []string{"k", "odd"}[rnd.IntN(5)/4]
		fmt.Fprintf(&body, `{%s,"bucket":"b","key":"%s%d"}`+"\n", fields[rnd.IntN(len(fields))], prefix, rnd.IntN(60))
	}
	return body.String()
}

func TestALineHasTheSameResultInAGroup(t *testing.T) {
	for seed := range tier.AllSeeds(10) {
		synctest.Test(t, func(t *testing.T) {
			rnd := rand.New(rand.NewPCG(seed, 0))
			grouped, alone := newWorld(t, Options{}), newWorld(t, Options{})
			alone.kv.older = true
			results := func(w *world, query, body string) (out []string) {
				for line := range strings.Lines(w.do("POST", "/batch"+query, body).Body.String()) {
					var r struct {
						Status      int
						Value, Acks string
						Repeated    bool
						Siblings    int `json:"sibling_count"`
						Problem     json.RawMessage
					}
					if err := json.Unmarshal([]byte(line), &r); err != nil {
						t.Fatal(err)
					}
					out = append(out, fmt.Sprint(r.Status, r.Value, r.Acks, r.Repeated, r.Siblings, string(r.Problem)))
				}
				return out
			}
			for _, query := range []string{"", "?w=3&r=1", "?replace=true", "?keepttl=true", ""} {
				body := randomBatch(rnd)
				got, want := results(grouped, query, body), results(alone, query, body)
				for i, line := range strings.Split(strings.TrimSpace(body), "\n") {
					if got[i] != want[i] {
						t.Fatalf("seed %d, %s %s: %s, but alone %s", seed, query, line, got[i], want[i])
					}
				}
			}
			if grouped.kv.groups.Load() == 0 || alone.kv.groups.Load() != 0 || grouped.flight() != 0 {
				t.Errorf("%d groups, %d with older nodes; %d slots are taken", grouped.kv.groups.Load(), alone.kv.groups.Load(), grouped.flight())
			}
		})
	}
}

// These are the lines of import and restore.
func TestALongBatchGoesInLargeGroups(t *testing.T) {
	const lines = 4 * batchWindow
	for fields, calls := range map[string]int64{
		`"op":"get"`: 1,
		`"op":"put","value":"v","idempotency_key":"i"`:                     1,
		`"op":"put","value":"v","idempotency_key":"i","if_none_match":"*"`: 2,
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, Options{})
			var body strings.Builder
			for i := range lines {
				fmt.Fprintf(&body, `{%s,"bucket":"b","key":"k%d"}`+"\n", fields, i)
			}
			rec := w.do("POST", "/batch?r=all&sloppy=false", body.String())
			n := w.kv.groups.Load()
			if n < calls*lines/batchWindow || n > calls*2*lines/batchWindow || strings.Count(rec.Body.String(), "\n") != lines {
				t.Errorf("%s: %d groups", fields, n)
			}
		})
	}
}

func TestAPanicFailsTheOpenLinesOfItsGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Options{})
		w.kv.block = func(context.Context) { panic("a bug") }
		rec := w.do("POST", "/batch", `{"op":"put","bucket":"b","key":"panic","value":""}`+"\n"+`{"op":"delete","bucket":"b","key":"k"}`)
		if strings.Count(rec.Body.String(), `"outcome":"indeterminate"`) != 2 || w.flight() != 0 {
			t.Errorf("%d slots are taken after %s", w.flight(), rec.Body)
		}
	})
}
