package top

import (
	"encoding/json"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/client"
)

func TestAHotKeyAmongMillions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, sent := New(), int64(0)
		for i := range 2_000_000 {
			r.Record(Request{Bucket: "b", Key: strconv.Itoa(i)})
			if i >= 1_000_000 && i%100 == 0 { // it begins when the table is full
				r.Record(Request{Bucket: "b", Key: "hot"})
				sent++
			}
		}
		got := r.Report()
		if hot := got.Keys[0]; hot.Key != "hot" || hot.Requests > sent || hot.Requests < sent*99/100 {
			t.Errorf("after %d requests for hot: %+v", sent, hot)
		}
		if got.Keys[1].Weight != 1 || len(got.Keys) != reported || got.Total.Requests != 2_000_000+sent {
			t.Errorf("%d keys, the second %+v, total %+v", len(got.Keys), got.Keys[1], got.Total)
		}
	})
}

func TestRequestsLeaveAfterAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := New()
		for second := range 200 {
			r.Record(Request{Bucket: "b", Key: "k", Client: "c"})
			got, want := r.Report(), int64(min(second, 50+second%10)+1)
			if got.Total.Weight != want || got.Buckets[0].Weight != want || got.Keys[0].Weight != want || got.Clients[0].Weight != want {
				t.Fatalf("second %d: %+v, want %d", second, got, want)
			}
			time.Sleep(time.Second)
		}
		time.Sleep(50 * time.Second)
		if got := r.Report(); got.Total.Weight != 0 || len(got.Keys) != 0 {
			t.Errorf("an idle node: %+v", got)
		}
	})
}

func TestConcurrentRequestsCountForTheirOwnKeys(t *testing.T) {
	r := New()
	var all sync.WaitGroup
	for _, name := range [][2]string{{"a", "b"}, {"b", "a"}, {"a", "a"}, {"ab", "c"}, {"a", "bc"}, {"a", "\xff"}, {"a", "/w=="}} {
		all.Go(func() {
			for range 100 {
				r.Record(Request{Bucket: name[0], Key: name[1]})
				r.RecordSlow(Request{}, client.SlowRequest{})
			}
			r.Report()
		})
	}
	all.Wait()
	if keys := r.Report().Keys; len(keys) != 7 || keys[0].Requests != 100 || keys[6].Requests != 100 {
		t.Errorf("%+v", keys)
	}
}

func TestTheLastSlowRequestsAreKept(t *testing.T) {
	r := New()
	for i := range 250 {
		r.RecordSlow(Request{Key: strconv.Itoa(i)}, client.SlowRequest{Time: time.Unix(int64(i), 0)})
	}
	one := r.Report()
	if s := one.Slow; len(s) != 100 || s[0].Key != "249" || s[99].Key != "150" {
		t.Errorf("one node: %+v", s)
	}
	if s := Merge([]client.Top{one, one}).Slow; len(s) != 100 || s[1].Key != "249" || s[99].Key != "200" {
		t.Errorf("two nodes: %+v", s)
	}
}

func TestMemoryIsBounded(t *testing.T) {
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	synctest.Test(t, func(t *testing.T) {
		before, r := heap(), New()
		for i := range 40_000 {
			name := strconv.Itoa(i) + strings.Repeat("x", i%3000)
			q := Request{Bucket: name, Key: name, Client: name}
			r.Record(q)
			r.RecordSlow(q, client.SlowRequest{})
			time.Sleep(3 * time.Millisecond)
		}
		if held := heap() - before; held > 10<<20 {
			t.Errorf("the recorder holds %d bytes", held)
		}
		runtime.KeepAlive(r)
	})
}

func distinctKeys(n int) []string {
	keys := make([]string, n)
	for i := range keys {
		keys[i] = "customers/2030/" + strconv.Itoa(1e8+i)
	}
	return keys
}

func TestAllocationsOfRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, keys := New(), distinctKeys(10_000)
		if n := testing.AllocsPerRun(10, func() {
			for _, key := range keys {
				r.Record(Request{Bucket: "orders", Key: key, Client: "shop"})
			}
			time.Sleep(time.Minute)
		}); n != 0 {
			t.Errorf("%v allocations", n)
		}
	})
}

func BenchmarkRecord(b *testing.B) {
	for _, n := range []int{1, 1 << 20} {
		b.Run("keys="+strconv.Itoa(n), func(b *testing.B) {
			r, keys := New(), distinctKeys(n)
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				r.Record(Request{Bucket: "orders", Key: keys[i&(n-1)], Client: "192.0.2.1", In: 100})
			}
		})
	}
}

func FuzzAKeySurvivesTheReport(f *testing.F) {
	for _, key := range []string{"k", "\xff\x00", "\x1b[2J", "/w==", "\ufffd"} {
		f.Add(key)
	}
	f.Fuzz(func(t *testing.T, key string) {
		r := New()
		r.Record(Request{Bucket: "b", Key: key})
		text, _ := json.Marshal(r.Report())
		var got client.Top
		if err := json.Unmarshal(text, &got); err != nil || key != "" && got.Keys[0].RawKey() != cut(key, maxKey) {
			t.Errorf("%q became %s: %v", key, text, err)
		}
	})
}
