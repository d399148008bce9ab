package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/dunlindb/dunlin/internal/proof/loadgen"
)

func TestLoadsCanBeChosen(t *testing.T) {
	s, err := parse(strings.Fields("--clients --servers dunlin --loads update,put,put"), io.Discard)
	if err != nil || len(s.loads) != 2 || s.loads[0].flag != "put" || s.loads[1].flag != "update" {
		t.Errorf("%+v, %v", s.loads, err)
	}
	for args, want := range map[string]string{
		"--clients --loads post":    `"post" is none of get, `,
		"--loads put":               "--loads: is for --clients",
		"--clients --servers redis": `not "redis"`,
	} {
		if err := run(t.Context(), strings.Fields(args), io.Discard, io.Discard); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", args, err, want)
		}
	}
}

func TestBusyKeysAreFilledOnceByTheClientsWrite(t *testing.T) {
	var writes atomic.Int64
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.RequestURI == "/kv/busy/key-000000000299?replace=true" && r.Header.Get("Idempotency-Key") != "" {
			writes.Add(1)
		}
		w.WriteHeader(http.StatusNoContent)
	}))
	defer node.Close()
	s, err := parse(strings.Fields("--clients --loads busy-get,busy-batch --connections 4 --value 1"), io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	target := loadgen.HTTPTarget{URLs: []*url.URL{{Scheme: "http", Host: node.Listener.Addr().String()}}}
	if err := (clientRow{server: &server{target: target}}).fill(t.Context(), s); err != nil || writes.Load() != busyWrites {
		t.Errorf("the last key got %d writes, want %d: %v", writes.Load(), busyWrites, err)
	}
}

func TestClientTablesHaveOnlyWhatWasMeasured(t *testing.T) {
	const put, etcd, goClient = "put, many keys", "etcd" + string(byGRPC), base + string(byGoClient)
	c := clientCosts{Rows: []string{base, goClient, etcd}, report: report{Runs: runs{
		{Round: 1, Server: base, Load: put, CPU: 150, Errors: 1}, {Round: 1, Server: etcd, Load: put, CPU: 100},
		{Round: 2, Server: etcd, Load: put, CPU: 200}, {Round: 2, Server: base, Load: put, CPU: 300},
		{Round: 1, Server: goClient, Load: "get, one caller", Lat: loadgen.Latency{P50: 500, P99: 2000}, Missed: 2},
	}}}
	text := c.markdown()
	for _, want := range []string{
		"| dunlin | 225 (150–300) |\n| etcd, gRPC | 150 (100–200) |\n\n",
		"| --- |\n| dunlin ÷ etcd, gRPC | 1.50 |\n\n",
		"| p99, ms | get, one caller |\n| --- | --- |\n| dunlin, Go client | 2.00 |\n\n",
		"found no value: 3.",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("%q is not in\n%s", want, text)
		}
	}
}
