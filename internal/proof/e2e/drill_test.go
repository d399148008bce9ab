package e2e

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/internal/proof/tier"
)

// TestRestoreDrill runs the drill of docs/restore.md with the variables of another cluster, which must get no request.
func TestRestoreDrill(t *testing.T) {
	tier.Heavy(t)
	t.Parallel()
	page, err := os.ReadFile("../../../docs/restore.md")
	if err != nil {
		t.Fatal(err)
	}
	block := regexp.MustCompile("(?s)## A restore drill\n.*?```sh\n(.*?)```").FindSubmatch(page)
	if block == nil {
		t.Fatal("docs/restore.md has no drill")
	}
	production := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		t.Errorf("the real cluster got %s %s", r.Method, r.URL)
	}))
	defer production.Close()
	dir, base := t.TempDir(), freeBlock(t)
	if err := os.Symlink(binary, filepath.Join(dir, "dunlin")); err != nil {
		t.Fatal(err)
	}
	here := strings.NewReplacer("/backup", dir+"/backup", "9000", fmt.Sprint(base))
	shell := func(script string, code int, text string) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), "sh", "-c", here.Replace(script))
		cmd.Dir = dir
		cmd.Env = []string{"PATH=" + dir + ":" + os.Getenv("PATH"), "DUNLIN_URL=" + production.URL, "DUNLIN_TOKEN=dnl_real"}
		out, err := cmd.CombinedOutput()
		if cmd.ProcessState.ExitCode() != code || !strings.Contains(string(out), text) {
			t.Fatalf("%s: %v, want exit code %d and %q:\n%s", script, err, code, text, out)
		}
	}
	shell(`mkdir /backup && dunlin dev --dir source --port-base 9000 --max-value 8MiB -- sh -ec '
		dunlin user add ada --admin
		dunlin kv put b small 1
		dunlin backup /backup --keep 2
		head -c 8388608 /dev/urandom | dunlin kv put b large -
		dunlin backup /backup --keep 2'`, 0, "")
	shell("dunlin backup verify /backup --newest", 0, "2 keys, 1 bucket, 1 user")

	drill := string(block[1])
	shell(drill, 0, "1 user; 0 kept, 0 expired, 0 failed, 2 read back")
	shell(`truncate -s -1 "$(dunlin backup list /backup --newest)"; `+drill, 1, "the backup is cut off")

	// The drill's nodes have stopped, so their port is free. Now the real cluster listens there.
	l, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", base+1))
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	go func() { _ = production.Config.Serve(l) }()
	shell(drill, 1, "give another --port-base")
}
