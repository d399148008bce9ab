package e2e

import (
	"fmt"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/poll"
)

// composeRegionsStory runs docker-compose.regions.yml with the image that is there. A write reaches all regions, and one region
// goes on alone. It uses the file's ports, 8001 to 8009.
func composeRegionsStory(t *testing.T, c *compose) {
	c.do(15*time.Minute, "up", "-d")
	answers := func(want int, method string, node int, path string) {
		t.Helper()
		poll.Eventually(t, 2*time.Minute, method+" "+path, func() error {
			status, body, err := try(t.Context(), method, fmt.Sprint("http://127.0.0.1:", 8000+node, path), "")
			if err == nil && status != want {
				err = fmt.Errorf("node %d answers %d: %s", node, status, body)
			}
			return err
		})
	}
	for node := 1; node <= 9; node++ {
		answers(200, "GET", node, "/readyz")
	}
	answers(204, "PUT", 1, "/kv/b/everywhere?w=each&replace=true")
	c.do(time.Minute, "kill", "-s", "SIGKILL", "nyc1", "nyc2", "nyc3", "london1", "london2", "london3")
	answers(200, "GET", 7, "/kv/b/everywhere")
	answers(204, "PUT", 9, "/kv/b/alone")
	answers(503, "PUT", 8, "/kv/b/alone?w=each")
}
