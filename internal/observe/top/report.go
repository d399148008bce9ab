package top

import (
	"cmp"
	"encoding/base64"
	"slices"
	"unicode/utf8"

	"github.com/dunlindb/dunlin/client"
)

// reported is how many buckets, keys and clients a report has at most.
const reported = 64

// Report returns the last minute and the slow requests. The caller names the node.
func (r *Recorder) Report() client.Top {
	r.mu.Lock()
	slow := slices.Clone(r.slow)
	r.mu.Unlock()
	slices.Reverse(slow)
	parts := []client.Top{{Slow: slow}}
	for i := range periods {
		parts = append(parts, r.reportPeriod(i))
	}
	return Merge(parts)
}

// reportPeriod copies one period, so that requests wait only briefly for the lock.
func (r *Recorder) reportPeriod(i int) client.Top {
	r.mu.Lock()
	defer r.mu.Unlock()
	p := r.minute[i]
	if p == nil || p.number <= r.periodNumber()-periods {
		return client.Top{}
	}
	return client.Top{
		Total: p.total, Buckets: p.buckets.entries(keyName), Keys: p.keys.entries(keyName), Clients: p.clients.entries(clientName),
	}
}

func keyName(bucket, key string) client.TopName {
	if utf8.ValidString(key) {
		return client.TopName{Bucket: bucket, Key: key}
	}
	return client.TopName{Bucket: bucket, Key: base64.StdEncoding.EncodeToString([]byte(key)), KeyEncoding: "base64"}
}

func clientName(name, _ string) client.TopName { return client.TopName{Client: name} }

// Merge adds reports up, and keeps the heaviest entries and the newest slow requests. No list of the result is nil.
func Merge(parts []client.Top) client.Top {
	sum := client.Top{Nodes: []string{}, Missing: []client.TopMissing{}, Slow: []client.SlowRequest{}}
	for _, p := range parts {
		addCounts(&sum.Total, &p.Total)
		sum.Nodes = append(sum.Nodes, p.Nodes...)
		sum.Missing = append(sum.Missing, p.Missing...)
		sum.Buckets = append(sum.Buckets, p.Buckets...)
		sum.Keys = append(sum.Keys, p.Keys...)
		sum.Clients = append(sum.Clients, p.Clients...)
		sum.Slow = append(sum.Slow, p.Slow...)
	}
	sum.Buckets, sum.Keys, sum.Clients = heaviest(sum.Buckets), heaviest(sum.Keys), heaviest(sum.Clients)
	slices.SortStableFunc(sum.Slow, func(a, b client.SlowRequest) int { return b.Time.Compare(a.Time) })
	sum.Slow = sum.Slow[:min(len(sum.Slow), keptSlow)]
	return sum
}

// heaviest adds up the entries of each name, and returns the heaviest sums.
func heaviest(entries []client.TopEntry) []client.TopEntry {
	sums, places := []client.TopEntry{}, map[client.TopName]int{}
	for _, e := range entries {
		if i, seen := places[e.TopName]; seen {
			addCounts(&sums[i].TopCounts, &e.TopCounts)
		} else {
			places[e.TopName] = len(sums)
			sums = append(sums, e)
		}
	}
	slices.SortFunc(sums, func(a, b client.TopEntry) int {
		return cmp.Or(cmp.Compare(b.Weight, a.Weight),
			cmp.Compare(a.Bucket, b.Bucket), cmp.Compare(a.Key, b.Key), cmp.Compare(a.Client, b.Client))
	})
	return sums[:min(len(sums), reported)]
}
