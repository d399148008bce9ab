package e2e

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/internal/proof/tier"
)

// With the files of dunlin cert, nodes serve HTTPS to curl, to the commands and to the Go client. Another dunlin cert renews the
// certificate while clients go on.
func TestHTTPS(t *testing.T) {
	tier.Heavy(t)
	t.Parallel()
	need(t, "curl", installed("curl"))
	dir := filepath.Join(t.TempDir(), "keys")
	cert := func(args ...string) {
		t.Helper()
		if code, out, errs := run(t, nil, append([]string{"cert", dir}, args...)...); code != 0 {
			t.Fatalf("dunlin cert %v: exit code %d: %s%s", args, code, out, errs)
		}
	}
	cert()
	cert("--client", "ada")
	file := func(name string) string { return filepath.Join(dir, name) }

	f := newFlock(t, 3)
	var urls []string
	for i, port := range freePorts(t, len(f.nodes)) {
		address := fmt.Sprintf("127.0.0.1:%d", port)
		f.nodes[i].env = append(f.nodes[i].env, "DUNLIN_HTTPS="+address,
			"DUNLIN_TLS_CERT="+file("node.crt"), "DUNLIN_TLS_KEY="+file("node.key"), "DUNLIN_TLS_CLIENT_CA="+file("ca.crt"))
		urls = append(urls, "https://"+address)
	}
	f.start(f.nodes...)
	f.ready(f.nodes...)

	curl := func(args ...string) (string, error) {
		out, err := exec.CommandContext(t.Context(), "curl", append([]string{"-sS", "--max-time", "20", "--cacert", file("ca.crt")}, args...)...).CombinedOutput()
		return string(out), err
	}
	for i, version := range []string{"--http1.1", "--http2"} {
		key := urls[i] + "/kv/b/" + version
		for _, args := range [][]string{{"-X", "PUT", "-d", "hello", key + "?w=3"}, {key}, {"--cert", file("ada.crt"), "--key", file("ada.key"), key}} {
			out, err := curl(append(args, version, "-w", "%{http_code} %{http_version}")...)
			want := map[int]string{0: "1.1", 1: "2"}[i]
			if err != nil || !strings.HasSuffix(out, " "+want) || out != "204 "+want && out != "hello200 "+want {
				t.Errorf("curl %s %v: %q, %v", version, args, out, err)
			}
		}
	}

	env := []string{"DUNLIN_URL=" + strings.Join(urls, ","), "DUNLIN_CA=" + file("ca.crt")}
	for _, args := range [][]string{
		{"kv", "put", "b", "k", "v"}, {"status"}, {"repair", "--partition", "1"},
		{"bench", "--keys", "20", "--ops", "200", "--warmup", "0s", "-c", "4"},
	} {
		if code, out, errs := run(t, env, args...); code != 0 {
			t.Errorf("dunlin %v: exit code %d: %s%s", args, code, out, errs)
		}
	}
	if code, _, errs := run(t, env[:1], "kv", "get", "b", "k"); code != 1 || !strings.Contains(errs, "--ca (DUNLIN_CA)") {
		t.Errorf("without the authority: exit code %d: %s", code, errs)
	}

	roots := x509.NewCertPool()
	ca, err := os.ReadFile(file("ca.crt"))
	if err != nil || !roots.AppendCertsFromPEM(ca) {
		t.Fatalf("ca.crt: %v", err)
	}
	trust := &tls.Config{RootCAs: roots}
	var clients []*client.Client
	for _, opt := range []client.Options{
		{TLS: trust}, // HTTP/1.1
		{HTTPClient: &http.Client{Transport: &http.Transport{TLSClientConfig: trust, ForceAttemptHTTP2: true}}},
	} {
		opt.Tries = 1
		c, err := client.New(urls, opt)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		clients = append(clients, c)
	}
	serial := func() string {
		t.Helper()
		conn, err := tls.Dial("tcp", strings.TrimPrefix(urls[0], "https://"), trust)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		return conn.ConnectionState().PeerCertificates[0].SerialNumber.String()
	}
	before := serial()
	cert()
	poll.Eventually(t, time.Minute, "renewed the certificate", func() error {
		for i := range 2 * len(urls) {
			if o, err := clients[i%2].Bucket("b").Get(t.Context(), "k", client.Read{}); err != nil || len(o.Siblings) != 1 {
				t.Errorf("client %d: %+v, %v", i%2, o, err)
			}
		}
		if serial() == before {
			return fmt.Errorf("still %s", before)
		}
		return nil
	})
}
