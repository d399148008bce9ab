package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The advice of a 401 names three kinds of credentials. Each works with a real node, as it comes out of a file.
func TestCommandsWithEachKindOfCredentials(t *testing.T) {
	dir := t.TempDir()
	file := func(name string) string { return filepath.Join(dir, name) }
	https := fmt.Sprintf("127.0.0.1:%d", freePorts(t, 1)[0])
	command := func(want int, variable string, args ...string) string {
		t.Helper()
		code, out, errs := run(t, []string{"DUNLIN_URL=https://" + https, "DUNLIN_CA=" + file("ca.crt"), variable}, args...)
		if code != want {
			t.Fatalf("dunlin %v: exit code %d: %s%s", args, code, out, errs)
		}
		return out + errs
	}
	const none = "DUNLIN_TOKEN="
	command(0, none, "cert", dir)
	command(0, none, "cert", dir, "--client", "ada")
	const next = "the secret of tomorrow\n"
	if err := os.WriteFile(file("next"), []byte(next), 0o600); err != nil {
		t.Fatal(err)
	}
	f := newFlock(t, 1)
	f.nodes[0].env = append(f.nodes[0].env, "DUNLIN_ACCESS=required", "DUNLIN_SECRET_FILE="+file("secret"), "DUNLIN_SECRET_ACCEPT_FILE="+file("next"),
		"DUNLIN_HTTPS="+https, "DUNLIN_TLS_CERT="+file("node.crt"), "DUNLIN_TLS_KEY="+file("node.key"), "DUNLIN_TLS_CLIENT_CA="+file("ca.crt"))
	f.start(f.nodes...)
	f.ready(f.nodes...)

	if out := command(1, none, "status"); !strings.Contains(out, "--token-file") {
		t.Errorf("no advice in %s", out)
	}
	if out := command(1, "DUNLIN_SECRET=another", "status"); !strings.Contains(out, "not made with the secret of this cluster") {
		t.Errorf("no cause in %s", out)
	}
	command(0, "DUNLIN_SECRET_FILE="+file("secret"), "status")
	token := command(0, "DUNLIN_SECRET="+next, "user", "add", "ada", "--write", "demo")
	if err := os.WriteFile(file("token"), []byte(token), 0o600); err != nil {
		t.Fatal(err)
	}
	command(0, "DUNLIN_TOKEN_FILE="+file("token"), "kv", "put", "demo", "k", "v")
	if out := command(0, none, "kv", "get", "demo", "k", "--client-cert", file("ada.crt"), "--client-key", file("ada.key")); out != "v" {
		t.Errorf("with a certificate: %q", out)
	}
}
