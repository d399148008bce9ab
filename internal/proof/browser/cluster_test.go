package browser

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/poll"
)

// program is the dunlin under test.
var program string

func TestMain(m *testing.M) {
	dir, err := os.MkdirTemp("", "dunlin-browser")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)
	program = filepath.Join(dir, "dunlin")
	build := exec.Command("go", "build", "-o", program, "./cmd/dunlin")
	build.Dir = "../../.."
	if out, err := build.CombinedOutput(); err != nil {
		panic(fmt.Sprintf("%v\n%s", err, out))
	}
	m.Run()
}

// freeBase returns a port base whose ports are free for up to nine nodes. It is below the ports that the kernel gives out.
func freeBase(t *testing.T) int {
	t.Helper()
next:
	for range 100 {
		base := 10000 + 10*rand.IntN(900)
		for i := range 30 {
			l, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", base+i/10*100+i%10))
			if err != nil {
				continue next
			}
			_ = l.Close()
		}
		return base
	}
	t.Fatal("no free ports")
	return 0
}

// run runs the program until the test ends.
func run(t *testing.T, env []string, args ...string) {
	t.Helper()
	var out strings.Builder
	cmd := exec.Command(program, args...)
	cmd.Env, cmd.Stdout, cmd.Stderr = env, &out, &out
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		if err := cmd.Wait(); err != nil || t.Failed() {
			t.Errorf("%v: %v\n%s", args, err, out.String())
		}
	})
}

// startLab starts dev --lab, and returns the URL of the laboratory and those of its nodes.
func startLab(t *testing.T, regions ...string) (urls []string) {
	t.Helper()
	base := freeBase(t)
	run(t, nil, "dev", "--lab", "--dir", t.TempDir(), "--port-base", fmt.Sprint(base), "--wait", "2m", "--regions="+strings.Join(regions, ","))
	urls = make([]string, 1+3*max(len(regions), 1))
	for i := range urls {
		urls[i] = fmt.Sprint("http://127.0.0.1:", base+i)
		awaitReady(t, urls[i])
	}
	return urls
}

// patience is how long a test waits for a condition.
const patience = 2 * time.Minute

func awaitReady(t *testing.T, url string) {
	t.Helper()
	poll.Eventually(t, patience, url+" is ready", func() error {
		_, err := try("GET", url+"/readyz", "")
		return err
	})
}

// try makes a request with headers, given as name, value, …. An answer from 400 on is an error.
func try(method, url, body string, headers ...string) (string, error) {
	req, err := http.NewRequest(method, url, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return "", err
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if res.StatusCode >= 400 {
		err = fmt.Errorf("%s %s: %d %s", method, url, res.StatusCode, text)
	}
	return string(text), err
}

func call(t *testing.T, method, url, body string, headers ...string) string {
	t.Helper()
	text, err := try(method, url, body, headers...)
	if err != nil {
		t.Fatal(err)
	}
	return text
}
