package e2e

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// secureStory does what the head of docker-compose.secure.yml says: one command starts three nodes, a second makes a user, a third
// gets the authority. Without a token, clients get nothing.
func secureStory(t *testing.T, composer []string) {
	need(t, "curl", installed("curl"))
	t.Setenv("DUNLIN_PORT_PREFIX", "1810")
	c := newCompose(t, composer, "docker-compose.secure.yml")
	c.do(15*time.Minute, "up", "--build", "-d")
	nodes := []string{"n1", "n2", "n3"}
	c.healthy(nodes...)

	token := strings.Fields(c.do(time.Minute, "exec", "-T", "n1", "/dunlin", "user", "add", "ada", "--admin"))[0]
	ca := filepath.Join(t.TempDir(), "ca.crt")
	n1 := strings.TrimSpace(c.do(time.Minute, "ps", "-q", "n1"))
	if _, err := docker(t, time.Minute, "docker", "cp", n1+":/keys/ca.crt", ca); err != nil {
		t.Fatal(err)
	}
	if _, err := docker(t, time.Minute, "docker", "cp", n1+":/keys/ca.key", t.TempDir()); err == nil {
		t.Error("a node can read the key of the authority")
	}
	ask := func(want string, port string, args ...string) {
		t.Helper()
		args = append([]string{"-sS", "--max-time", "20", "--cacert", ca, "-w", "%{http_code}", "https://127.0.0.1:" + port + "/kv/demo/greeting"}, args...)
		out, err := exec.CommandContext(t.Context(), "curl", args...).CombinedOutput()
		if err != nil || !strings.HasSuffix(string(out), want) {
			t.Errorf("curl %v: %s, %v, want %s", args, out, err, want)
		}
	}
	bearer := []string{"-H", "Authorization: Bearer " + token}
	ask("204", "18101", append(bearer, "-X", "PUT", "-d", "hello")...)
	ask("hello200", "18102", bearer...)
	ask("401", "18103")
	ask("401", "18103", "-H", "Authorization: Bearer "+token+"x")

	// Again: the keys stay, so the token and the authority do.
	c.do(2*time.Minute, "down")
	c.do(2*time.Minute, "up", "-d")
	c.healthy(nodes...)
	ask("hello200", "18103", bearer...)
}
