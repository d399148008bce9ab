package e2e

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/internal/proof/tier"
)

// n3 loses its disk, and n2 restarts. When dunlin replace has ended, the new n3 holds all keys, also as the only member of its region.
func TestReplaceAfterASurvivorsRestart(t *testing.T) {
	tier.Heavy(t)
	for asked, place := range []string{"ZONE", "REGION"} {
		t.Run(place, func(t *testing.T) {
			t.Parallel()
			const keys = 50
			f := newFlock(t, 3)
			for _, p := range f.nodes {
				p.set("DUNLIN_"+place, "at-"+p.name)
				p.set("DUNLIN_PARTITIONS", "64")
			}
			n1, n2, n3 := f.nodes[0], f.nodes[1], f.nodes[2]
			f.start(f.nodes...)
			f.ready(f.nodes...)
			for i := range keys {
				expect(t, 204, "PUT", n1.url(fmt.Sprintf("/kv/b/k%d?w=all", i)), "v")
			}
			f.signal(n3, syscall.SIGKILL)
			f.signal(n2, syscall.SIGTERM)
			n3.set("DUNLIN_DATA", t.TempDir())
			f.start(n2, n3)
			f.ready(n2)
			dunlin := commandsAt(t, f.nodes[asked])
			poll.Eventually(t, time.Minute, "the asked node knows only the new n3 as alive", func() error {
				_, err := dunlin(strings.Fields("plan replace n3"))
				return err
			})
			if _, err := dunlin(strings.Fields("replace n3 --yes")); err != nil {
				t.Fatal(err)
			}
			f.signal(n1, syscall.SIGKILL)
			f.signal(n2, syscall.SIGKILL)
			for i := range keys {
				expect(t, 200, "GET", n3.url(fmt.Sprintf("/kv/b/k%d?r=1", i)), "")
			}
		})
	}
}
