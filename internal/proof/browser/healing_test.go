package browser

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
)

// A proxy puts each status of healing into the overview of a real node.
func TestHealingIsShown(t *testing.T) {
	n1 := startLab(t)[1]
	target, err := url.Parse(n1)
	if err != nil {
		t.Fatal(err)
	}
	overview := strings.TrimSuffix(strings.TrimSpace(call(t, "GET", n1+"/cluster/overview", "")), "}")
	var healing atomic.Value
	mux := http.NewServeMux()
	mux.Handle("/", httputil.NewSingleHostReverseProxy(target))
	mux.HandleFunc("/cluster/overview", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("Dunlin-Node", "n1")
		_, _ = w.Write([]byte(overview + `,"healing":` + healing.Load().(string) + "}"))
	})
	proxy := httptest.NewServer(mux)
	t.Cleanup(proxy.Close)

	healing.Store(`{"state":"held","text":"n2 has too little room"}`)
	b := newTab(t, proxy.URL)
	b.open("buckets", "Buckets")
	b.await("#healing .warn", "Healing: n2 has too little room")

	healing.Store(`{"state":"countdown","text":"n3 is given up in 9m","last":{"time":"2020-01-02T03:04:05Z","member":"n0"}}`)
	b.open("", "Nodes")
	b.await("#healing .command", "dunlin healing pause")
	b.await("#healed", "n0 was given up, and its partitions went to the other members.")
	b.look("healing")

	healing.Store(`{"state":"on","text":"on, after 10m"}`)
	b.await("#healed", "on, after 10m")
	if banner := b.text("#healing"); banner != "" {
		t.Errorf("a calm cluster has the banner %q", banner)
	}
}
