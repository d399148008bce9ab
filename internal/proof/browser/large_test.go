package browser

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
)

type object = map[string]any

// largeCluster imitates a node of 100 members and 10,000 buckets behind a path prefix. The disk of n002 is full, and n100 joins.
func largeCluster(t *testing.T, highestHistory *atomic.Int32) string {
	var members, buckets []object
	for i := range 100 {
		m := object{
			"id": fmt.Sprint(i), "name": fmt.Sprintf("n%03d", i+1), "zone": "zone-" + "abc"[i%3:i%3+1], "state": "member", "alive": true, "ready": true,
			"partitions": 31, "vitals": object{"requests": 1000 + i, "errors": 0, "p99_ms": 4, "disk_free": 1 << 36, "hints": 0},
		}
		switch i {
		case 1:
			m["degraded"] = []string{"disk full: clients' values are refused"}
		case 99:
			m["state"], m["transfers"] = "joining", object{"changing": true, "from": []string{"n010", "n050"}}
		}
		members = append(members, m)
	}
	for i := range 10_000 {
		buckets = append(buckets, object{"bucket": fmt.Sprint("tenant-", i), "n": 3, "r": "quorum", "w": "quorum", "conflict": "siblings"})
	}
	owners := make([][]int, 1024)
	for p := range owners {
		owners[p] = []int{p % 99, (p + 1) % 99, (p + 2) % 99}
	}
	mux := http.NewServeMux()
	mux.Handle("/console/", http.StripPrefix("/console/", http.FileServer(http.Dir("../../../api/console/site"))))
	for path, answer := range map[string]object{
		"/buckets":          {"buckets": buckets},
		"/cluster/overview": {"epoch": 1, "members": members},
		"/cluster/ring":     {"epoch": 1, "n": 3, "partitions": 1024, "members": members, "owners": owners},
		"/cluster/events":   {"node": "n001", "events": []object{}},
		"/cluster/history":  {"node": "n001", "samples": []object{}},
	} {
		mux.HandleFunc(path, func(w http.ResponseWriter, r *http.Request) {
			if n, err := strconv.Atoi(strings.TrimPrefix(r.FormValue("node"), "n")); err == nil {
				highestHistory.Store(max(highestHistory.Load(), int32(n)))
			}
			w.Header().Set("Dunlin-Node", "n001")
			_ = json.NewEncoder(w).Encode(answer)
		})
	}
	server := httptest.NewServer(http.StripPrefix("/store", mux))
	t.Cleanup(server.Close)
	return server.URL + "/store"
}

// The work of a page is bounded: it draws a part of the buckets, and asks for the histories of a few members.
func TestALargeCluster(t *testing.T) {
	var highestHistory atomic.Int32
	b := newTab(t, largeCluster(t, &highestHistory))
	small := func() {
		t.Helper()
		if n, _ := strconv.Atoi(b.eval("document.querySelectorAll('*').length")); n > 3000 {
			t.Errorf("the page has %d elements", n)
		}
	}
	b.open("", "Nodes")
	b.await("#verdict", "n002 refuses values; its disk is full.")
	b.await(".members tbody tr", "n002") // a member in trouble comes first
	if labels, moves := b.text(".ring .name"), b.eval("document.querySelectorAll('.chord.moving').length"); labels != "n100" || moves != "2" {
		t.Errorf("labels %q, %s moves", labels, moves)
	}
	if n := highestHistory.Load(); n < 1 || n > 6 {
		t.Errorf("the page asks for the history of member %d", n)
	}
	small()
	b.look("nodes-large")
	b.open("buckets", "Buckets")
	b.await(".page", "9,800 more buckets")
	small()
	b.fill("#filter", "-9999")
	b.await("tbody", "tenant-9999")
}
