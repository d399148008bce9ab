package main

import (
	"crypto/tls"
	"encoding/base64"
	"io"
	"log"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/certs"
	"github.com/dunlindb/dunlin/internal/proof/tier"
)

// expectRun runs a command in this process, and checks its exit code and that its output has a text.
func expectRun(t *testing.T, code int, want string, args ...string) (output string) {
	t.Helper()
	var out strings.Builder
	if got := run(t.Context(), args, &streams{out: &out, err: &out}); got != code || !strings.Contains(out.String(), want) {
		t.Errorf("dunlin %q: exit code %d, want %d and %q:\n%s", args, got, code, want, &out)
	}
	return out.String()
}

// Each refusal on the way to a node with client certificates gives the advice that the next command follows.
func TestAdviceAboutHTTPSWorks(t *testing.T) {
	tier.Heavy(t)
	t.Chdir(t.TempDir())
	expectRun(t, 0, "", "cert", "keys", "--hosts", "n1")
	expectRun(t, 0, "", "cert", "keys", "--client", "ada")
	expectRun(t, 0, "", "cert", "others", "--client", "ada")
	files, err := certs.NewServer(certs.Files{Cert: "keys/node.crt", Key: "keys/node.key", ClientCA: "keys/ca.crt"}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	fake := newFakeCluster()
	node := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if len(r.TLS.VerifiedChains) == 0 {
			http.Error(w, "this node needs credentials", http.StatusUnauthorized)
			return
		}
		fake.ServeHTTP(w, r)
	}))
	node.Config.ErrorLog = log.New(io.Discard, "", 0)
	node.Listener = tls.NewListener(node.Listener, files.Config())
	node.Start()
	defer node.Close()
	status := []string{"status", "--url", strings.Replace(node.URL, "http:", "https:", 1)}

	expectRun(t, 1, "use https:// in --url", "status", "--url", node.URL)
	expectRun(t, 1, "add this one with dunlin cert --hosts", status...)
	expectRun(t, 0, "", "cert", "keys", "--hosts", "n1,127.0.0.1")
	files.Look()
	expectRun(t, 1, "certificate authority with --ca (DUNLIN_CA)", status...)
	status = append(status, "--ca", "keys/ca.crt")
	expectRun(t, 1, "or --client-cert", status...)
	with := func(flags ...string) []string { return slices.Concat(status, flags) }
	expectRun(t, 1, "--client-key (DUNLIN_CLIENT_KEY): keys/ada.crt has no key", with("--client-cert", "keys/ada.crt")...)
	expectRun(t, 1, "", with("--client-cert", "others/ada.crt", "--client-key", "others/ada.key")...) // an alert, or a reset before it
	expectRun(t, 0, "members alive", with("--client-cert", "keys/ada.crt", "--client-key", "keys/ada.key")...)

	open := httptest.NewServer(fake)
	defer open.Close()
	expectRun(t, 1, "use http:// in --url", "status", "--url", strings.Replace(open.URL, "http:", "https:", 1))
}

func TestAdviceSaysWhyTheOperatorDidNotSign(t *testing.T) {
	refused := &client.Problem{Status: http.StatusUnauthorized, Detail: "this node needs credentials", Endpoint: "http://n1:8000"}
	t.Setenv("DUNLIN_SECRET_FILE", "absent")
	if got := advice(refused); !strings.Contains(got, "(DUNLIN_SECRET_FILE): open absent") {
		t.Error(got)
	}
	t.Setenv("DUNLIN_SECRET", "a secret of some length")
	if got := advice(refused); !strings.Contains(got, "only to this machine or over HTTPS") {
		t.Error(got)
	}
}

func TestTokensAsPeoplePassThem(t *testing.T) {
	const token = "dnl_ABCDEFGHIJKLMNOPQRSTUVWXYZ"
	t.Chdir(t.TempDir())
	fake := newFakeCluster()
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		basic := "Basic " + base64.StdEncoding.EncodeToString([]byte("ada:"+token))
		if got := r.Header.Get("Authorization"); got != "Bearer "+token && got != basic {
			t.Errorf("%s came with %q", r.URL, got)
		}
		fake.ServeHTTP(w, r)
	}))
	defer node.Close()
	t.Setenv("DUNLIN_URL", node.URL+"\r")
	for _, text := range []string{token + "\n", token + "\r", "\ufeff" + token + "\r\n\r\n", `"` + token + `"`, "Bearer " + token} {
		if err := os.WriteFile("token", []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		expectRun(t, 0, "members alive", "status", "--token", text)
		expectRun(t, 0, "members alive", "status", "--token-file", "token")
	}
	bench := []string{"bench", "--keys", "2", "--ops", "5", "--warmup", "0s", "--mix", "get", "-c", "1", "--json", "-"}
	for _, out := range []string{
		expectRun(t, 0, "", append(bench, "--url", strings.Replace(node.URL, "//", "//ada:"+token+"@", 1))...),
		expectRun(t, 1, "a line end in the middle", "status", "--token", "holds on n1\n"+token),
		expectRun(t, 1, "give one of them", "status", "--token", token, "--token-file", "token"),
		expectRun(t, 1, "open dnl_…", "status", "--token-file", token),
		expectRun(t, 1, "unexpected argument dnl_…", "status", token),
	} {
		if strings.Contains(out, token) {
			t.Errorf("the token is in %s", out)
		}
	}
}

func TestRefusalsBeforeARequest(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { t.Errorf("the node got %s %s", r.Method, r.URL) }))
	defer node.Close()
	t.Setenv("DUNLIN_URL", node.URL)
	expectRun(t, 1, "168h for a week", "user", "add", "ada", "--expires", "7d")
	expectRun(t, 1, "use 1s or more", "user", "add", "ada", "--expires=-1h")
	expectRun(t, 1, "the id of the token is empty", "user", "revoke", "ada", "")
	expectRun(t, 1, "give --weight", "update", "n1")
	expectRun(t, 1, "in quotes", "kv", "put", "b", "k", "hello", "world")
	expectRun(t, 1, "two words", "kv", "get", "b/k")
	expectRun(t, 1, `did you mean "kv get"?`, "get", "b", "k")
	expectRun(t, 1, "see dunlin kv --help", "kv", "delete", "b", "k")
	expectRun(t, 1, "see dunlin --help", "console")
	expectRun(t, 1, "see dunlin restore --help", "restore")
	expectRun(t, 1, `the command stands at the end, after "--"`, "lock", "b", "k", "ls", "-l")
}

func TestTheCommandInAnAdviceTakesAKeyWithADash(t *testing.T) {
	node := httptest.NewServer(newFakeCluster())
	defer node.Close()
	t.Setenv("DUNLIN_URL", node.URL)
	expectRun(t, 0, "", "kv", "put", "--blind", "--", "b", "-5", "one")
	expectRun(t, 0, "", "kv", "put", "--blind", "--", "b", "-5", "two")
	expectRun(t, exitSiblings, "dunlin kv put -- b -5 VALUE", "kv", "get", "--", "b", "-5")
	expectRun(t, 0, "it replaced 2", "kv", "put", "--", "b", "-5", "VALUE")
}
