package main

import (
	"bytes"
	"context"
	"image/png"
	"io"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/client"
)

// The disk levels off at minute 65, memory leaks, and three figures are absent.
func TestSoakShowsAPlateauAndALeak(t *testing.T) {
	k := &soak{}
	for m := 0.0; m <= 80; m++ {
		n := counters{
			diskBytes: min(m, 65) * (1 << 20), anonymousBytes: m * (2 << 20), keysHeld: 0, recordsScanned: 7e3 * m, recordsReaped: 1e3 * m,
		}
		k.Samples = append(k.Samples, soakSample{Minute: m, Nodes: [nodes]counters{n, n, n}, Writes: 9000, Failed: 2, Wrong: 1})
	}
	k.Samples[75].Nodes[1] = nil
	for _, want := range []string{
		"| 75.0 | - |", "| 80.0 | 65.0 | - | 160 | - | 0 | - | 560 | 80.0 | 9,000 | 2 | 1 |", "minutes 70.0 to 80.0",
		"| disk, MiB | 65.0 | +0.00 |", "| anonymous memory, MiB | 150 (140–160) | +2.00 |", "scanned 7.00 records",
	} {
		if text := k.markdown(); !strings.Contains(text, want) {
			t.Errorf("%q is not in\n%s", want, text)
		}
	}
	var b bytes.Buffer
	if err := k.plot(&b); err != nil {
		t.Fatal(err)
	}
	if size, err := png.DecodeConfig(&b); err != nil || size.Height != 2*panelHeight {
		t.Errorf("a plot of %+v: %v", size, err)
	}
}

// faultyBucket keeps sessions in memory, and has one fault.
type faultyBucket struct {
	fault           string
	values, expires sync.Map
}

func (b *faultyBucket) Put(_ context.Context, key string, value []byte, opt client.Write) (*client.Written, error) {
	if b.fault == "refuses" {
		return nil, io.EOF
	}
	if b.fault != "ignores renewals" || opt.Context == "" {
		b.values.Store(key, value)
		b.expires.Store(key, time.Now().Add(opt.TTL))
	}
	return nil, nil
}

func (b *faultyBucket) Delete(_ context.Context, key string, _ client.Write) (*client.Written, error) {
	if b.fault != "ignores deletes" {
		b.values.Delete(key)
	}
	return nil, nil
}

func (b *faultyBucket) Get(_ context.Context, key string, _ client.Read) (*client.Object, error) {
	value, found := b.values.Load(key)
	expires, _ := b.expires.Load(key)
	if !found || b.fault == "loses values" || b.fault != "ignores the ttl" && time.Now().After(expires.(time.Time)) {
		return nil, client.ErrNotFound
	}
	return &client.Object{Context: "seen", Siblings: []client.Sibling{{Value: value.([]byte)}}}, nil
}

func TestSoakCountsFailedRequestsAndWrongReads(t *testing.T) {
	for fault, want := range map[string][3]int64{
		"none": {9, 0, 0}, "refuses": {0, 2, 0}, "loses values": {2, 0, 2},
		"ignores renewals": {4, 0, 2}, "ignores deletes": {9, 0, 1}, "ignores the ttl": {9, 0, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 190*time.Second)
			defer cancel()
			c := &churn{bucket: &faultyBucket{fault: fault}, size: 16, progress: io.Discard}
			c.run(ctx, sessionWrites/100) // two sessions, 100 s apart
			if got := [3]int64{c.writes.Load(), c.failed.Load(), c.wrong.Load()}; got != want {
				t.Errorf("%s: writes, failed requests and wrong reads are %v, want %v", fault, got, want)
			}
		})
	}
}
