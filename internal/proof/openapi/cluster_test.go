package openapi

import (
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/poll"
)

var (
	program string // the dunlin under test
	env     = []string{"DUNLIN_SECRET=a secret of this test alone"}
)

func TestMain(m *testing.M) {
	dir, err := os.MkdirTemp("", "dunlin-openapi")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)
	program = filepath.Join(dir, "dunlin")
	if out, err := exec.Command("go", "build", "-C", "../../..", "-o", program, "./cmd/dunlin").CombinedOutput(); err != nil {
		panic(fmt.Sprintf("%v\n%s", err, out))
	}
	m.Run()
}

// cluster runs nodes that require credentials. Node i is called n<i>, from 1 on.
type cluster struct {
	t     *testing.T
	host  string
	seeds []string
	stop  map[int]func()
}

// startCluster starts the founders. It does not wait for them.
func startCluster(t *testing.T, founders int, flags ...string) *cluster {
	// The cluster has a loopback address of its own, so its ports stay free while a node is down.
	c := &cluster{t: t, host: fmt.Sprintf("127.%d.%d.%d", 1+rand.IntN(254), rand.IntN(256), 1+rand.IntN(254)), stop: map[int]func(){}}
	if l, err := net.Listen("tcp", c.host+":0"); err != nil {
		c.host = "127.0.0.1" // macOS has no other
	} else {
		_ = l.Close()
	}
	for i := 1; i <= founders; i++ {
		c.seeds = append(c.seeds, fmt.Sprintf("n%d@%s", i, c.address(200+i)))
	}
	for i := 1; i <= founders; i++ {
		c.start(i, flags...)
	}
	return c
}

func (c *cluster) address(offset int) string { return fmt.Sprint(c.host, ":", 27000+offset) }

func (c *cluster) url(node int) string { return "http://" + c.address(node) }

// start runs a node with an empty directory.
func (c *cluster) start(node int, flags ...string) {
	var log strings.Builder
	cmd := exec.Command(program, append([]string{"serve", "--name", fmt.Sprint("n", node), "--data", c.t.TempDir(), "--access", "required",
		"--http", c.address(node), "--rpc", c.address(100 + node), "--gossip", c.address(200 + node), "--seeds", strings.Join(c.seeds, ","),
		"--partitions", "16", "--default-timeout", "30s", "--log-level", "warn"}, flags...)...)
	cmd.Env, cmd.Stderr = env, &log
	if err := cmd.Start(); err != nil {
		c.t.Fatal(err)
	}
	stop := sync.OnceFunc(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		_ = cmd.Wait()
	})
	c.stop[node] = stop
	c.t.Cleanup(func() {
		if stop(); c.t.Failed() {
			c.t.Logf("n%d:\n%s", node, log.String())
		}
	})
}

// admin returns the token of a new user with all rights, as soon as the first node is ready.
func (c *cluster) admin() (token string) {
	attempt := 0
	poll.Eventually(c.t, patience, "a user is added", func() error {
		var complaint strings.Builder
		attempt++
		cmd := exec.Command(program, "user", "add", "--url", c.url(1), fmt.Sprint("admin", attempt), "--admin")
		cmd.Env, cmd.Stderr = env, &complaint
		out, err := cmd.Output()
		if token = strings.TrimSpace(string(out)); err != nil {
			return fmt.Errorf("%w: %s", err, complaint.String())
		}
		return nil
	})
	return token
}

// patience is how long a test waits for a condition.
const patience = 3 * time.Minute
