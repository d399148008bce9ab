package e2e

import (
	"encoding/json"
	"fmt"
	"math"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/poll"
)

// A real Prometheus scrapes two regions by HTTPS and with a token, using the files of dunlin monitoring. The rules load, each query of the
// dashboard has data, and the figures are those of the cluster.
func TestPrometheus(t *testing.T) {
	heavy(t)
	t.Parallel()
	need(t, "prometheus", installed("prometheus"))
	keys, dir := filepath.Join(t.TempDir(), "keys"), filepath.Join(t.TempDir(), "mon")
	f := newFlock(t, 4)
	var urls []string
	for i, port := range freePorts(t, len(f.nodes)) {
		address := fmt.Sprintf("127.0.0.1:%d", port)
		urls = append(urls, "https://"+address)
		f.nodes[i].env = append(f.nodes[i].env, "DUNLIN_N=2", "DUNLIN_REGION="+[]string{"eu", "us"}[i/2], "DUNLIN_ACCESS=required", "DUNLIN_SECRET_FILE="+keys+"/secret",
			"DUNLIN_HTTPS="+address, "DUNLIN_TLS_CERT="+keys+"/node.crt", "DUNLIN_TLS_KEY="+keys+"/node.key")
	}
	command := func(args ...string) string {
		t.Helper()
		code, out, errs := run(t, []string{"DUNLIN_URL=" + urls[0], "DUNLIN_CA=" + keys + "/ca.crt", "DUNLIN_SECRET_FILE=" + keys + "/secret"}, args...)
		if code != 0 {
			t.Fatalf("dunlin %v: exit code %d: %s%s", args, code, out, errs)
		}
		return out
	}
	command("cert", keys)
	f.start(f.nodes...)
	f.ready(f.nodes...)

	command("monitoring", dir) // the cluster reports its plain addresses
	for _, want := range []string{f.nodes[0].http, f.nodes[3].http, "credentials_file: token"} {
		if text := fileText(t, dir+"/prometheus.yml"); !strings.Contains(text, want) {
			t.Errorf("no %q in\n%s", want, text)
		}
	}
	command("monitoring", dir, "--nodes", strings.Join(urls, ","), "--with-token")
	if err := os.WriteFile(dir+"/token", []byte(command("user", "add", "prometheus")), 0o600); err != nil {
		t.Fatal(err)
	}
	prom := startPrometheus(t, dir)

	f.nodes[0].user.Store("ada:" + strings.TrimSpace(command("user", "add", "ada", "--write", "b")) + "@")
	queries := dashboardQueries(t, fileText(t, dir+"/grafana/dashboards/dunlin.json"))
	for _, query := range queries {
		poll.Eventually(t, 3*time.Minute, "data for "+query, func() error {
			// Rates and quantiles need writes. Without replace, the key would be full after 100 of them.
			if status, body, err := try(t.Context(), "PUT", f.nodes[0].url("/kv/b/k?replace=true"), "value"); err != nil || status != 204 {
				return fmt.Errorf("PUT: %d %s %v", status, body, err)
			}
			_, err := prom.first(query)
			return err
		})
	}
	rules := strings.Count(fileText(t, dir+"/dunlin-rules.yml"), "- alert:")
	poll.Eventually(t, time.Minute, "all rules evaluated", func() error {
		_, body, err := try(t.Context(), "GET", prom.url+"/api/v1/rules", "")
		if healthy := strings.Count(body, `"health":"ok"`); err == nil && healthy != rules {
			return fmt.Errorf("%d of %d: %s", healthy, rules, body)
		}
		return err
	})
	readyShare := queries[slices.IndexFunc(queries, func(q string) bool { return strings.Contains(q, "sum(dunlin_cluster_ready") })]
	prom.await(readyShare, 1)
	prom.await("sum(dunlin_storage_keys)", 4)
	prom.await("count(dunlin_peer_rtt_seconds)", 4*3)
	prom.await("count(dunlin_cluster_underreplicated_partitions == 0)", 4)

	f.signal(f.nodes[3], syscall.SIGKILL)
	prom.await(readyShare, 0.75)
	prom.await("count(dunlin_cluster_underreplicated_partitions == 1024)", 3)
	prom.await(`count(ALERTS{alertname=~"DunlinUnderReplicated|DunlinNodeDown"})`, 2)
	if status := command("status"); !strings.Contains(status, "under-replicated: 1024 of 1024 partitions; no answer from n4\n") {
		t.Error(status)
	}
}

func fileText(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// dashboardQueries returns the queries of the panels and of the variables, with the values that Grafana gives the variables at first.
func dashboardQueries(t *testing.T, text string) (queries []string) {
	t.Helper()
	var dashboard struct {
		Panels []struct {
			Type, Title string
			Targets     []struct{ Expr string }
		}
		Templating struct {
			List []struct{ Type, Query string }
		}
	}
	text = strings.NewReplacer("$job", "dunlin", "$instance", ".*", "$__rate_interval", "1m").Replace(text)
	if err := json.Unmarshal([]byte(text), &dashboard); err != nil || len(dashboard.Panels) == 0 {
		t.Fatalf("the dashboard has no panels: %v", err)
	}
	labelValues := regexp.MustCompile(`^label_values\((.*), (\w+)\)$`)
	for _, v := range dashboard.Templating.List {
		if v.Type == "query" {
			queries = append(queries, labelValues.ReplaceAllString(v.Query, `$1 unless on ($2) vector(0)`)) // the series that have the label
		}
	}
	for _, p := range dashboard.Panels {
		if len(p.Targets) == 0 && p.Type != "row" {
			t.Errorf("the panel %q has no query", p.Title)
		}
		for _, target := range p.Targets {
			queries = append(queries, target.Expr)
		}
	}
	return queries
}

type prometheusServer struct {
	t   *testing.T
	url string
}

// startPrometheus changes only the intervals of the configuration, so that the test need not wait for minutes.
func startPrometheus(t *testing.T, dir string) prometheusServer {
	t.Helper()
	config := filepath.Join(dir, "prometheus.yml")
	if err := os.WriteFile(config, []byte(strings.ReplaceAll(fileText(t, config), "_interval: 15s", "_interval: 3s")), 0o644); err != nil {
		t.Fatal(err)
	}
	address := fmt.Sprintf("127.0.0.1:%d", freePorts(t, 1)[0])
	cmd := exec.Command("prometheus", "--config.file", config, "--storage.tsdb.path", t.TempDir(), "--web.listen-address", address)
	log := &output{}
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		if t.Failed() {
			t.Log(log)
		}
	})
	return prometheusServer{t, "http://" + address}
}

// first returns the first finite value that a query has now.
func (p prometheusServer) first(query string) (float64, error) {
	_, body, err := try(p.t.Context(), "GET", p.url+"/api/v1/query?query="+url.QueryEscape(query), "")
	if err != nil {
		return 0, err
	}
	var answer struct {
		Data struct{ Result []struct{ Value [2]any } }
	}
	_ = json.Unmarshal([]byte(body), &answer) // the error below shows the body
	for _, series := range answer.Data.Result {
		if v, err := strconv.ParseFloat(fmt.Sprint(series.Value[1]), 64); err == nil && !math.IsNaN(v) && !math.IsInf(v, 0) {
			return v, nil
		}
	}
	return 0, fmt.Errorf("no number in %s", body)
}

func (p prometheusServer) await(query string, want float64) {
	p.t.Helper()
	poll.Eventually(p.t, 3*time.Minute, fmt.Sprintf("%s = %v", query, want), func() error {
		got, err := p.first(query)
		if err == nil && got != want {
			return fmt.Errorf("it is %v", got)
		}
		return err
	})
}

// monitoringStory runs the part of docker-compose.monitoring.yml that needs no image from a registry.
func monitoringStory(t *testing.T, composer []string) {
	c := newCompose(t, composer, "docker-compose.monitoring.yml")
	if out := c.do(3*time.Minute, "run", "--rm", "--no-deps", "-T", "files"); !strings.Contains(out, "/data/prometheus.yml") {
		t.Error(out)
	}
}
