package clients

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/dunlindb/dunlin/internal/dev/fleet"
)

// debianModules has Express, and the modules that it requires.
const debianModules = "/usr/share/nodejs"

// application is a program of testdata/hosts inside a real server, with a cluster of its own.
type application struct {
	*plainCluster
	url string
}

// visitor opens a connection for each request. Otherwise net/http could repeat a request that counts.
var visitor = &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: patience}

// startApplication runs a command line with $PYTHON, $HOST and $PORT in it, and waits for the first answer.
func startApplication(t *testing.T, c *plainCluster, line string, secure bool) *application {
	address := freeAddress(t, fleet.Loopback())
	host, port, err := net.SplitHostPort(address)
	must(t, err)
	words := strings.Fields(line)
	values := strings.NewReplacer("$PYTHON", pythonProgram(), "$HOST", host, "$PORT", port)
	for i := range words {
		words[i] = values.Replace(words[i])
	}
	cmd := exec.Command(words[0], words[1:]...)
	cmd.Dir, cmd.Env = deploy(t), append(os.Environ(), "PYTHONDONTWRITEBYTECODE=1", "NODE_PATH="+debianModules)
	urls := c.urls
	if secure {
		urls, cmd.Env = c.secureURLs, append(cmd.Env, "AUTHORITY="+c.authority, "NODE_EXTRA_CA_CERTS="+c.authority)
	}
	cmd.Env = append(cmd.Env, "DUNLIN_URL="+strings.Join(urls, ","))
	startServer(t, cmd)
	await(t, "the server listens", func(context.Context) error {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			return err
		}
		return conn.Close()
	})
	a := &application{c, "http://" + address}
	must(t, a.visit("/get", greeting))
	return a
}

func pythonProgram() string { return cmp.Or(os.Getenv("DUNLIN_PYTHON"), "/usr/bin/python3") }

// deploy returns a directory with the applications, and links to the installed packages or else to their source. uWSGI has an
// interpreter of its own, which finds the package by that link.
func deploy(t *testing.T) string {
	source, err := filepath.Abs("../../../client")
	must(t, err)
	python, javascript := source+"/python/src/dunlindb", source+"/javascript"
	if os.Getenv("DUNLIN_PYTHON") != "" {
		out, err := exec.Command(pythonProgram(), "-B", "-c", "import dunlindb; print(*dunlindb.__path__, end='')").Output()
		must(t, err)
		python = string(out)
	}
	if installed := os.Getenv("DUNLIN_JAVASCRIPT"); installed != "" {
		javascript = installed + "/node_modules/dunlindb"
	}
	dir := t.TempDir()
	must(t, os.CopyFS(dir, os.DirFS("testdata/hosts")))
	must(t, os.Mkdir(dir+"/node_modules", 0o700))
	must(t, os.Symlink(python, dir+"/dunlindb"))
	must(t, os.Symlink(javascript, dir+"/node_modules/dunlindb"))
	must(t, os.Symlink(debianModules+"/express", dir+"/node_modules/express"))
	return dir
}

// startServer starts cmd, and kills it with its workers when the test ends. A traceback in its output fails the test, because an
// error of a background thread or task shows nowhere else.
func startServer(t *testing.T, cmd *exec.Cmd) {
	var output strings.Builder
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = &output, &output, &syscall.SysProcAttr{Setpgid: true}
	must(t, cmd.Start())
	t.Cleanup(func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // it fails only if the server has ended
		_ = cmd.Wait()                                      // it reports the signal
		if t.Failed() || strings.Contains(output.String(), "Traceback") {
			t.Errorf("%s has printed:\n%.6000s", cmd, &output)
		}
	})
}

// fetch returns the body of a successful answer.
func fetch(url string) (string, error) {
	resp, err := visitor.Get(url)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s: %s: %.500s", url, resp.Status, body)
	}
	return string(body), err
}

func (a *application) visit(path, want string) error {
	got, err := fetch(a.url + path)
	if err == nil && got != want {
		return fmt.Errorf("%s answers %q, want %q", path, got, want)
	}
	return err
}

// openStream reads the first line of a stream. The reader leaves when ctx ends.
func (a *application) openStream(ctx context.Context, t *testing.T, path, want string) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, a.url+path, nil)
	must(t, err)
	resp, err := visitor.Do(req)
	must(t, err)
	t.Cleanup(func() { resp.Body.Close() })
	if line, err := bufio.NewReader(resp.Body).ReadString('\n'); line != want+"\n" {
		t.Fatalf("%s begins with %q, want %q: %v", path, line, want, err)
	}
}
