package bulk

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/proof/testnode"
)

func textRecord(bucket, key string, texts ...string) Record {
	r := Record{Bucket: bucket, Key: key}
	for _, text := range texts {
		r.Values = append(r.Values, Value{Bytes: []byte(text), ContentType: "text/plain"})
	}
	return r
}

// numbered returns n records, and what their bucket holds once they are written.
func numbered(bucket string, n int) (records []Record, want map[string]string) {
	want = map[string]string{}
	for i := range n {
		key, text := fmt.Sprintf("k%04d", i), strconv.Itoa(i)
		records, want[key] = append(records, textRecord(bucket, key, text)), text
	}
	return records, want
}

// writeAll writes the records and returns the last result of each key.
func writeAll(t *testing.T, c *client.Client, opt WriterOptions, records ...Record) map[string]Result {
	t.Helper()
	var mu sync.Mutex
	results := map[string]Result{}
	w := NewWriter(t.Context(), c, opt)
	for _, r := range records {
		r.Done = func(res Result) error {
			mu.Lock()
			defer mu.Unlock()
			results[r.Key] = res
			return nil
		}
		if err := w.Write(t.Context(), r); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Flush(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = w.Close() })
	return results
}

func wantTexts(t *testing.T, b *client.Bucket, want map[string]string) {
	t.Helper()
	if diff := cmp.Diff(want, textsOf(t, b)); diff != "" {
		t.Error(diff)
	}
}

func TestWriterTreatsExistingValuesAsAsked(t *testing.T) {
	c := testnode.Start(t)
	for existing, want := range map[Existing]map[string]string{
		Add:        {"same": "a|a", "other": "a|x", "part": "a|a|b", "new": "a|a"},
		AddMissing: {"same": "a", "other": "a|x", "part": "a|b", "new": "a|a"},
		Keep:       {"same": "a", "other": "x", "part": "a|b", "new": "a|a"},
		Replace:    {"same": "a", "other": "a", "part": "a|b", "new": "a|a"},
	} {
		b := fmt.Sprint("b", existing)
		writeAll(t, c, WriterOptions{}, textRecord(b, "same", "a"), textRecord(b, "other", "x"), textRecord(b, "part", "a"))
		results := writeAll(t, c, WriterOptions{Existing: existing}, textRecord(b, "same", "a"), textRecord(b, "other", "a"),
			textRecord(b, "part", "a", "b"), textRecord(b, "new", "a", "a"))
		wantTexts(t, c.Bucket(b), want)
		if got := results["same"].Outcome == Unchanged; got != (existing == AddMissing || existing == Keep) {
			t.Errorf("choice %d: %+v", existing, results["same"])
		}
	}
}

func TestWriterKeepsTheOrderOfAKey(t *testing.T) {
	c := testnode.Start(t)
	setProperties(t, c.Bucket("b"), client.Properties{"conflict": "lww"})
	var records []Record
	for i := range 50 {
		records = append(records, textRecord("b", "k", strconv.Itoa(i%7)), textRecord("b", "siblings", "old", "new"))
	}
	writeAll(t, c, WriterOptions{Existing: AddMissing, Empty: true}, records...)
	wantTexts(t, c.Bucket("b"), map[string]string{"k": "0", "siblings": "new"})
}

func TestWriterReadsLittleOfAnEmptyBucket(t *testing.T) {
	c := testnode.Start(t)
	var gets, requests atomic.Int64
	counted := throughProxy(t, c, func(w http.ResponseWriter, r *http.Request, body []byte, node http.Handler) {
		requests.Add(1)
		gets.Add(int64(bytes.Count(body, []byte(`"op":"get"`))))
		node.ServeHTTP(w, r)
	})
	records, want := numbered("b", 1000)
	writeAll(t, counted, WriterOptions{Existing: AddMissing, Empty: true, Concurrency: 1}, append(records, records[0])...)
	wantTexts(t, c.Bucket("b"), want)
	if gets.Load() > 10 || requests.Load() > 500 {
		t.Errorf("%d reads and %d requests for 1000 new keys", gets.Load(), requests.Load())
	}
	// The promise is wrong now. The Writer notices that with its first batch.
	writeAll(t, c, WriterOptions{Existing: AddMissing, Empty: true, Concurrency: 1}, records...)
	if got := textsOf(t, c.Bucket("b"))["k0999"]; got != "999" {
		t.Errorf("the last key holds %s", got)
	}
}

func TestWriterDoublesNothingWhenAnswersAreLost(t *testing.T) {
	c := testnode.Start(t)
	var requests, retries atomic.Int64
	lossy := throughProxy(t, c, func(w http.ResponseWriter, r *http.Request, body []byte, node http.Handler) {
		var n int64
		if r.Method != http.MethodGet {
			n = requests.Add(1)
		}
		if n == 0 || n > 3 {
			node.ServeHTTP(w, r)
			return
		}
		node.ServeHTTP(httptest.NewRecorder(), r)
		w.Header().Set("Dunlin-Node", "n1")
		if n == 1 {
			fmt.Fprint(w, strings.Repeat(`{"status":504}`+"\n", bytes.Count(body, []byte("\n"))))
		} else {
			w.WriteHeader(http.StatusGatewayTimeout)
		}
	})
	records, want := numbered("b", 300)
	writeAll(t, lossy, WriterOptions{Concurrency: 1, OnRetry: func(error) { retries.Add(1) }}, records...)
	wantTexts(t, c.Bucket("b"), want)
	if retries.Load() == 0 {
		t.Error("no retry was reported")
	}
}

func TestWriterWorksBehindProxies(t *testing.T) {
	c := testnode.Start(t)
	for name, refuses := range map[string]func(r *http.Request, body []byte) int{
		"one-megabyte": func(_ *http.Request, body []byte) int {
			if len(body) > 1<<20 {
				t.Errorf("a request of %d bytes", len(body))
			}
			return 0
		},
		"keys-only": func(r *http.Request, _ []byte) int { return map[string]int{"/batch": 403}[r.URL.Path] },
	} {
		proxied := throughProxy(t, c, func(w http.ResponseWriter, r *http.Request, body []byte, node http.Handler) {
			if status := refuses(r, body); status != 0 {
				w.WriteHeader(status)
				return
			}
			node.ServeHTTP(w, r)
		})
		records, want := numbered(name, 50)
		for key, text := range map[string]string{"bytes": strings.Repeat("\xff", 1<<20), "zeros": strings.Repeat("\x00", 400<<10), "quotes": strings.Repeat(`"`, 700<<10)} {
			records, want[key] = append(records, textRecord(name, key, text)), text
		}
		for range 2 {
			writeAll(t, proxied, WriterOptions{Existing: AddMissing}, records...)
		}
		if got := textsOf(t, c.Bucket(name)); !cmp.Equal(got, want) {
			t.Errorf("%s: the bucket holds other values, in %d keys", name, len(got))
		}
	}
}

func TestWriterKeepsExpiries(t *testing.T) {
	c := testnode.Start(t)
	setProperties(t, c.Bucket("b"), client.Properties{"ttl": "1h"})
	at := time.Now().Add(48 * time.Hour).Truncate(time.Millisecond)
	expiring := func(key string, at time.Time) Record {
		return Record{Bucket: "b", Key: key, Values: []Value{{Bytes: []byte("v"), ContentEncoding: "gzip", Expires: at}}}
	}
	results := writeAll(t, c, WriterOptions{NoTTL: true}, expiring("never", time.Time{}), expiring("later", at), expiring("past", time.Unix(1, 0)))
	writeAll(t, c, WriterOptions{}, expiring("default", time.Time{}))
	got := siblingsOf(t, c.Bucket("b"))
	if len(got) != 3 || results["past"].Outcome != Expired || !got["never"][0].Expires.IsZero() || got["default"][0].Expires.IsZero() ||
		!got["later"][0].Expires.Equal(at) || got["later"][0].ContentEncoding != "gzip" {
		t.Errorf("%+v, %+v", got, results)
	}
}

func TestWriterTellsARefusedRecordFromAFailure(t *testing.T) {
	c := testnode.Start(t)
	long := strings.Repeat("k", 5000)
	results := writeAll(t, c, WriterOptions{Existing: AddMissing},
		textRecord("b", long, "v"), textRecord("b", "large", strings.Repeat("x", 2<<20)), textRecord("b", "good", "v"))
	if results[long].Outcome != Refused || !strings.Contains(fmt.Sprint(results["large"].Err), "413") || results["good"].Node != "n1" {
		t.Errorf("%v; %v; %+v", results[long].Err, results["large"].Err, results["good"])
	}
	down := throughProxy(t, c, func(w http.ResponseWriter, _ *http.Request, _ []byte, _ http.Handler) { w.WriteHeader(503) })
	for name, test := range map[string]struct {
		c      *client.Client
		opt    WriterOptions
		bucket string
	}{
		"w":       {c, WriterOptions{W: "many"}, "b"},
		"bucket":  {c, WriterOptions{}, "no bucket"},
		"give-up": {down, WriterOptions{GiveUp: 100 * time.Millisecond}, "b"},
	} {
		w := NewWriter(t.Context(), test.c, test.opt)
		_ = w.Write(t.Context(), textRecord(test.bucket, "k", "v"))
		if err := w.Close(); err == nil || errors.Is(err, ErrGaveUp) != (name == "give-up") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestWriterHasTheWritesOfAnEarlierRunAcknowledged(t *testing.T) {
	c := testnode.Start(t)
	own, foreign := textRecord("b", "own", "a", "b"), textRecord("b", "foreign", "a")
	own.ID = "1"
	writeAll(t, c, WriterOptions{}, own, foreign)
	own.Resent, foreign.Resent = true, true
	results := writeAll(t, c, WriterOptions{Existing: AddMissing}, own, foreign)
	wantTexts(t, c.Bucket("b"), map[string]string{"own": "a|b", "foreign": "a"})
	if results["own"].Outcome != Stored || results["foreign"].Outcome != Unchanged {
		t.Errorf("%+v", results)
	}
}

func TestReplaceLeavesAKeyAloneIfItsRecordHasTooManyValues(t *testing.T) {
	c := testnode.Start(t)
	writeAll(t, c, WriterOptions{}, textRecord("b", "k", "old"))
	record := textRecord("b", "k", strings.Split(strings.Repeat("v", 101), "")...)
	if res := writeAll(t, c, WriterOptions{Existing: Replace}, record)["k"]; res.Outcome != Refused {
		t.Errorf("%+v", res)
	}
	wantTexts(t, c.Bucket("b"), map[string]string{"k": "old"})
}
