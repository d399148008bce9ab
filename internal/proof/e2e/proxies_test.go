package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/proof/poll"
)

// python is the interpreter for which Debian installs requests.
const python = "/usr/bin/python3"

// TestProxies puts real proxies in front of a cluster, configured as docs/load-balancers.md says, and runs ordinary clients through them.
func TestProxies(t *testing.T) {
	heavy(t)
	need(t, "proxies", errors.Join(installed("nginx"), installed("haproxy"), installed("curl"), exec.Command(python, "-c", "import requests").Run()))
	for _, proxy := range []struct {
		name  string
		start func(t *testing.T, nodes []string) (base string)
	}{
		{"nginx", func(t *testing.T, nodes []string) string { return startNginx(t, nodes, false) }},
		{"nginx with a prefix", func(t *testing.T, nodes []string) string { return startNginx(t, nodes, true) }},
		{"HAProxy", startHAProxy},
	} {
		t.Run(proxy.name, func(t *testing.T) {
			f := newFlock(t, 3)
			var nodes []string
			for _, p := range f.nodes {
				nodes = append(nodes, p.http)
				p.env = append(p.env, "DUNLIN_DURABILITY=os", "DUNLIN_DEFAULT_TIMEOUT=30s")
			}
			f.start(f.nodes...)
			f.ready(f.nodes...)
			base := proxy.start(t, nodes)
			t.Run("curl", func(t *testing.T) { curlThrough(t, base) })
			t.Run("Python", func(t *testing.T) { outputOf(t, python, "testdata/proxied.py", base) })
			t.Run("Go", func(t *testing.T) { goClientThrough(t, base) })
			t.Run("kv put", func(t *testing.T) { manyPutsThrough(t, base) })
			t.Run("load", func(t *testing.T) { loadThrough(t, base) })
			t.Run("follow", func(t *testing.T) { followThrough(t, base) })
		})
	}
}

// manualBlock returns the block of code in docs/load-balancers.md that contains a text.
func manualBlock(t *testing.T, text string) string {
	t.Helper()
	page, err := os.ReadFile("../../../docs/load-balancers.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, block := range regexp.MustCompile("(?s)```\\w+\n(.*?)```").FindAllStringSubmatch(string(page), -1) {
		if strings.Contains(block[1], text) {
			return block[1]
		}
	}
	t.Fatalf("docs/load-balancers.md has no block with %q", text)
	return ""
}

// localized replaces the addresses of the manual by those of the nodes, and by a free one for the proxy.
func localized(t *testing.T, nodes []string, config string) (local, address string) {
	address = fmt.Sprintf("127.0.0.1:%d", freePorts(t, 1)[0])
	pairs := []string{"listen 8000", "listen " + address, "bind :8000", "bind " + address}
	for i, node := range nodes {
		pairs = append(pairs, fmt.Sprintf("10.0.0.%d:8000", i+1), node)
	}
	local = strings.NewReplacer(pairs...).Replace(config)
	if strings.Contains(local, "10.0.0.") || !strings.Contains(local, address) {
		t.Fatalf("the manual has addresses that this test does not know:\n%s", config)
	}
	return local, address
}

func startNginx(t *testing.T, nodes []string, prefixed bool, more ...string) (base string) {
	config, address := localized(t, nodes, manualBlock(t, "upstream dunlin")+strings.Join(more, "\n"))
	base = "http://" + address
	if prefixed {
		config = regexp.MustCompile(`map \$request_uri .*\n`).ReplaceAllLiteralString(config, manualBlock(t, "^/store"))
		config = strings.Replace(config, "server {\n", "server {\n"+manualBlock(t, "X-Forwarded-Prefix"), 1)
		base += "/store"
	}
	dir := t.TempDir()
	for _, kind := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		config += kind + "_temp_path " + kind + ";\n"
	}
	file := writeFile(t, "nginx.conf", "daemon off; master_process off; pid pid; events {}\nhttp { access_log off;\n"+config+"}\n")
	if os.Getuid() == 0 { // nginx would give its directories to nobody
		file = writeFile(t, "root.conf", "user root; include "+file+";\n")
	}
	startProxy(t, base, exec.Command("nginx", "-p", dir, "-e", "stderr", "-c", file))
	return base
}

func startHAProxy(t *testing.T, nodes []string) (base string) {
	config, address := localized(t, nodes, manualBlock(t, "option httpchk"))
	// On a busy machine, a check may take longer than the manual allows.
	config = "global\n    maxconn 500\n" + strings.Replace(config, "timeout check 2s", "timeout check 10s", 1)
	startProxy(t, "http://"+address, exec.Command("haproxy", "-db", "-f", writeFile(t, "haproxy.cfg", config)))
	return "http://" + address
}

// startProxy runs a proxy until the test ends, and waits until it reaches a node.
func startProxy(t *testing.T, base string, cmd *exec.Cmd) {
	var log output
	cmd.Stdout, cmd.Stderr = &log, &log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		_ = cmd.Wait() // HAProxy ends with the signal as its status
		if t.Failed() {
			t.Logf("the log of the proxy:\n%s", log.String())
		}
	})
	poll.Eventually(t, 30*time.Second, "the proxy serves", func() error {
		status, body, err := try(t.Context(), "GET", base+"/readyz", "")
		if err == nil && status != 200 {
			err = errors.New(body)
		}
		return err
	})
}

func writeFile(t *testing.T, name, text string) (path string) {
	t.Helper()
	path = filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// outputOf runs a program that must succeed.
func outputOf(t *testing.T, program string, args ...string) string {
	t.Helper()
	var stderr output
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Env, cmd.Stderr = []string{"PATH=" + os.Getenv("PATH")}, &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s %q: %v\n%s%s", program, args, err, out, stderr.String())
	}
	return string(out)
}

func curlThrough(t *testing.T, base string) {
	jar := filepath.Join(t.TempDir(), "jar")
	curl := func(args ...string) string {
		t.Helper()
		return outputOf(t, "curl", append([]string{"-sS", "--fail-with-body", "-b", jar, "-c", jar}, args...)...)
	}
	large := strings.Repeat("0123456789abcdef", 1<<16) // the largest value
	curl("-X", "PUT", "--data-binary", "@"+writeFile(t, "value", large), base+"/kv/curl/large?w=1&session=true")
	if got := curl(base + "/kv/curl/large?r=1"); got != large {
		t.Errorf("%d bytes of %d came back", len(got), len(large))
	}
	if got := curl("-r", "10-12", base+"/kv/curl/large"); got != "abc" {
		t.Errorf("a range: %q", got)
	}
	// A browser names its page, which is of the proxy's own site.
	curl("-X", "DELETE", "-H", "Origin: "+strings.TrimSuffix(base, "/store"), base+"/kv/curl/large")
}

func goClientThrough(t *testing.T, base string) {
	c, err := client.New([]string{base}, client.Options{Session: client.NewSession("")})
	if err != nil {
		t.Fatal(err)
	}
	b := c.Bucket("go")
	made, err := b.Create(t.Context(), []byte("v"), client.Write{})
	if err != nil {
		t.Fatal(err)
	}
	// A proxy that normalized paths would change these keys.
	keys := map[string]bool{made.Key: true, "a//b": true, "a/../b": true, "a b?c#d%2F": true, "grüße": true}
	for i := range 100 {
		keys[fmt.Sprint(i)] = true
	}
	var puts sync.WaitGroup
	for key := range keys {
		puts.Go(func() {
			if _, err := b.Put(t.Context(), key, []byte("v"), client.Write{W: "1"}); err != nil {
				t.Errorf("%q: %v", key, err)
			}
		})
	}
	puts.Wait()
	for e, err := range b.All(t.Context(), client.List{}) {
		if err != nil || !keys[e.Key] {
			t.Fatalf("listed %q: %v", e.Key, err)
		}
		delete(keys, e.Key)
	}
	if len(keys) > 0 {
		t.Errorf("not listed: %v", keys)
	}
}

// manyPutsThrough gives a key the longest context that commands can cause.
func manyPutsThrough(t *testing.T, base string) {
	for i := range 100 {
		outputOf(t, binary, "kv", "put", "demo", "k", fmt.Sprint(i), "--url", base)
	}
	if got := outputOf(t, binary, "kv", "get", "demo", "k", "--url", base); got != "99" {
		t.Errorf("the value is %q", got)
	}
	var session []string
	for i := range 15 {
		session = append(session, want(t, 204, "PUT", fmt.Sprintf("%s/kv/demo/k%d?w=1", base, i), "v", "Dunlin-Session", "new").header.Get("Dunlin-Session"))
	}
	want(t, 200, "GET", base+"/kv/demo/k?r=1", "", "Dunlin-Session", strings.Join(session, " "))
}

// loadThrough loads a file, and reads it back.
func loadThrough(t *testing.T, base string) {
	values := map[string]string{}
	var file strings.Builder
	for i := range 3000 {
		key, value := fmt.Sprintf("città/%d", i), strings.Repeat("\"é\"\n", i%200)
		values[key] = value
		if err := json.NewEncoder(&file).Encode(map[string]string{"key": key, "value": value}); err != nil {
			t.Fatal(err)
		}
	}
	outputOf(t, binary, "load", "--bucket", "loaded", "--url", base, writeFile(t, "records.ndjson", file.String()))
	c, err := client.New([]string{base}, client.Options{})
	if err != nil {
		t.Fatal(err)
	}
	for e, err := range c.Bucket("loaded").All(t.Context(), client.List{Values: true}) {
		if err != nil {
			t.Fatal(err)
		}
		if len(e.Siblings) > 0 || string(e.Value) != values[e.Key] {
			t.Fatalf("%+v", e)
		}
		delete(values, e.Key)
	}
	if len(values) > 0 {
		t.Errorf("%d keys are missing", len(values))
	}
}
