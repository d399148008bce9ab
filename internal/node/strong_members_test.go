package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/internal/proof/tier"
)

// A bucket with one replica loses its majority with any member.
func TestRemovingAStrongMajorityNeedsAConfirmation(t *testing.T) {
	tier.Heavy(t)
	t.Parallel()
	var nodes []*Node
	for _, c := range settings(t, 3) {
		c.Partitions, c.DefaultTimeout = 8, 30*time.Second
		nodes = append(nodes, start(t, c))
	}
	ready(t, nodes...)
	askNode(t, nodes[0], "PUT /buckets/s", `{"consistency":"strong","n":1}`).is(t, 202, `"n":1`, `"consistency":"strong"`)
	askNode(t, nodes[1], "PUT /buckets/s", beStrong).is(t, 200, `"n":1`)
	if err := nodes[2].Stop(); err != nil {
		t.Fatal(err)
	}
	var plan client.Plan
	poll.Eventually(t, time.Minute, "n3 can be removed", func() error {
		r := askNode(t, nodes[0], "GET /cluster/plan?action=remove&node=n3", "")
		if err := json.Unmarshal([]byte(r.body), &plan); err != nil {
			t.Fatal(r.body)
		}
		if plan.Epoch == 0 {
			return errors.New(r.body)
		}
		return nil
	})
	confirmation := fmt.Sprint("at_risk=", len(plan.AtRisk))
	askNode(t, nodes[0], "POST /cluster/remove/n3", "").is(t, 409, "strong bucket s", confirmation)
	askNode(t, nodes[0], "POST /cluster/remove/n3?at_risk=0", "").is(t, 409)
	askNode(t, nodes[0], "POST /cluster/remove/n3?"+confirmation, "").is(t, 202)
}
