package main

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/catalog/access"
	"github.com/dunlindb/dunlin/internal/config"
	"github.com/dunlindb/dunlin/internal/proof/testnode"
)

func TestNoLesserBackupReplacesAGoodOne(t *testing.T) {
	const secret = "a secret of some length"
	t.Setenv("DUNLIN_URL", testnode.Start(t, func(c *config.Config) { c.Secret, c.Access = secret, "required" }).Endpoints()[0])
	t.Setenv("DUNLIN_TOKEN", access.OperatorCredential(secret, time.Now()))
	other := " --token= --url " + testnode.Start(t).Endpoints()[0]
	t.Chdir(t.TempDir())
	command(t, "", "kv put orders 1 x", 0, "")
	command(t, "", "kv put people 1 y", 0, "")
	token := func(args string) string {
		return " --token " + strings.TrimSpace(command(t, "", "user add "+args, 0, "dnl_"))
	}
	shop, reader, nobody := token("shop --read orders"), token("reader --read *"), token("nobody")

	command(t, "", "backup some --partial"+shop, 0, "partial (only the buckets that the token may read")
	command(t, "", "backup verify some", 0, "partial (only the buckets that the token may read")
	command(t, "", "backup some --bucket orders"+shop, 0, "partial (only --bucket orders)")
	command(t, "", "backup - ", 0, "2 keys")
	if status := command(t, "", "status", 0, ""); strings.Contains(status, "last backup") {
		t.Errorf("a partial or piped backup is recorded:\n%s", status)
	}
	command(t, "", "backup some", 0, "2 keys, 2 buckets, 3 users")
	command(t, "", "status", 0, ", less than 2 h ago\n")

	good, _ := os.ReadFile("some")
	for args, want := range map[string]string{
		"some" + shop:             "would lack bucket people",
		"some" + reader:           "would lack users",
		"some" + nobody:           "some is kept",
		"some --partial" + shop:   "would lack bucket people",
		"some --partial" + reader: "would lack users",
		"some --bucket orders":    "would lack bucket people",
		"some --prefix 1":         `would lack keys that do not start with "1"`,
		"some --r one":            "would lack the writes",
		"some --restart" + other:  "another cluster",
		". --keep 0":              "give 1 or more",
		"list":                    "place",
	} {
		var said bytes.Buffer
		code := run(t.Context(), strings.Fields("backup "+args), &streams{in: strings.NewReader(""), out: io.Discard, err: &said})
		now, _ := os.ReadFile("some")
		if files, _ := filepath.Glob("*"); code == 0 || !strings.Contains(said.String(), want) || !bytes.Equal(now, good) || len(files) != 1 {
			t.Errorf("backup %s: exit code %d, files %v, want %q in: %s", args, code, files, want, &said)
		}
	}
	command(t, "", "bucket rm orders --yes", 0, "")
	command(t, "", "bucket rm people --yes", 0, "")
	command(t, "", "backup some", 1, "no keys were found, although some holds some")
	command(t, "", "backup some --force"+other, 0, "0 keys")
}

func TestABackupThatDestroysNothingIsMadeWithANote(t *testing.T) {
	const secret = "a secret of some length"
	t.Setenv("DUNLIN_URL", testnode.Start(t, func(c *config.Config) { c.Secret, c.Access = secret, "required" }).Endpoints()[0])
	t.Setenv("DUNLIN_TOKEN", access.OperatorCredential(secret, time.Now()))
	t.Chdir(t.TempDir())
	token := func(args string) string {
		return " --token " + strings.TrimSpace(command(t, "", "user add "+args, 0, "dnl_"))
	}
	shop, reader, nobody := token("shop --read orders,unused"), token("reader --read *"), token("nobody")
	for _, step := range []struct {
		args string
		code int
		want string
	}{
		{"kv put orders 1 x", 0, ""},
		{"kv put queue 1 y", 0, ""},
		{"bucket set unused ttl=1h", 0, ""},
		{"backup nightly" + reader, 0, "note: the backup is partial (no users"},
		{"backup nightly" + reader, 0, "2 keys"},
		{"backup nightly --bucket orders", 1, "would lack bucket queue"},
		{"backup shop" + shop, 0, "2 buckets"},
		{"bucket rm unused --yes", 0, ""},
		{"backup shop" + shop, 0, "1 bucket,"},
		{"backup nothing" + nobody, 0, "note: the token may read no bucket"},
		{"backup . --keep 1" + shop, 0, "note: the backup is partial"},
		{"backup . --keep 1 --prefix typo", 0, `note: no key starts with "typo"`},
		{"backup . --keep 1 --bucket queue", 0, ""},
		{"backup scratch --bucket orders", 0, ""},
		{"backup scratch --bucket queue", 0, "lacks bucket orders"},
		{"bucket rm queue --yes", 0, ""},
		{"backup scratch --bucket queue", 0, "note: no keys were found"},
		{"backup . --keep 1 --bucket queue", 1, "no keys were found"},
		{"backup scratch --prefix typo", 0, `note: no key starts with "typo"`},
		{"backup latest", 0, "note: latest is taken as the name of a file"},
	} {
		command(t, "", step.args, step.code, step.want)
	}
}

func TestTheNightlyJobIsQuietAndItsNewestBackupRestores(t *testing.T) {
	node := testnode.Start(t).Endpoints()[0]
	t.Setenv("DUNLIN_URL", node)
	dir := t.TempDir()
	for _, value := range []string{"monday", "tuesday", "wednesday"} {
		command(t, "", "kv put days "+value+" x", 0, "")
		var said bytes.Buffer
		code := run(t.Context(), []string{"backup", dir, "--keep", "2"}, &streams{in: strings.NewReader(""), out: &said, err: &said})
		if code != 0 || said.Len() > 0 {
			t.Fatalf("exit code %d: %s", code, &said)
		}
	}
	if table := command(t, "", "backup list "+dir, 0, "00003-"); strings.Count(table, "complete\n") != 2 {
		t.Error(table)
	}
	command(t, "", "restore --into copy "+command(t, "", "backup list --newest "+dir, 0, ""), 0, "3 keys restored")
	command(t, "", "restore --into newest --newest "+dir, 0, "3 keys restored")
	command(t, "", "backup verify --newest "+dir, 0, "3 keys")
	command(t, "", "backup verify --newest "+t.TempDir(), 1, "there is no finished backup")
	command(t, "", "restore --newest -", 1, "a pipe cannot hold several backups")

	resp, err := http.Get(node + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	page, _ := io.ReadAll(resp.Body)
	if _, value, _ := strings.Cut(string(page), "\ndunlin_cluster_last_backup_timestamp_seconds "); !strings.Contains(value[:20], "e+09") {
		t.Errorf("the metric is %.20s", value)
	}
}

func TestABackupThroughOlderNodesSucceeds(t *testing.T) {
	node := testnode.Start(t).Endpoints()[0]
	target, _ := url.Parse(node)
	routes := http.NewServeMux()
	routes.Handle("/", httputil.NewSingleHostReverseProxy(target))
	routes.Handle("/cluster/backup", http.NotFoundHandler())
	older := httptest.NewServer(routes)
	defer older.Close()
	path := filepath.Join(t.TempDir(), "b")
	command(t, "", "backup "+path+" --url "+older.URL, 0, "every checksum holds")
	command(t, "", "backup "+path+" --url "+older.URL+","+node, 0, "every checksum holds")
	command(t, "", "status --url "+node, 0, "last backup: ")
}
