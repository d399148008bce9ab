package main

import (
	"io"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/config"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/internal/proof/testnode"
	"github.com/dunlindb/dunlin/internal/proof/tier"
)

// Commands and the console make three decisions by the wording of a node's message. These tests take each message from a real node.

func TestTheAdviceAboutCredentialsMatchesARealNode(t *testing.T) {
	t.Setenv("DUNLIN_SECRET", "")
	t.Setenv("DUNLIN_SECRET_FILE", "")
	node := testnode.Start(t, func(c *config.Config) { c.Secret, c.Access = "a secret of some length", "required" })
	expectRun(t, 1, "commands take a token by DUNLIN_TOKEN", "kv", "get", "b", "k", "--url", node.Endpoints()[0])
}

// With n=1, one of two members refuses to repair a partition because it does not own it. The command must skip that member.
func TestRepairSkipsARealNodeThatDoesNotOwnThePartition(t *testing.T) {
	tier.Heavy(t)
	var seed config.Seed
	first := testnode.Start(t, func(c *config.Config) { c.N, c.Partitions, seed.Addr = 1, 4, c.Gossip })
	second := testnode.Start(t, func(c *config.Config) { c.Name, c.N, c.Partitions, c.Seeds = "n2", 1, 4, []config.Seed{seed} })
	poll.Eventually(t, patience, "both members to own partitions", func() bool {
		members, err := first.Members(t.Context())
		idle := func(m client.Member) bool { return !m.Alive || m.Partitions == 0 }
		return err == nil && len(members) == 2 && !slices.ContainsFunc(members, idle)
	})
	for _, node := range []*client.Client{first, second} { // until then, each may take the other for the owner
		poll.Eventually(t, patience, "the end of the join", func() bool {
			now, err := node.Transfers(t.Context())
			return err == nil && now.Epoch > 1 && len(now.LiveEpochs) == 1
		})
	}
	expectRun(t, 0, "", "repair", "--partition", "0", "--no-wait", "--url", first.Endpoints()[0])
}

func TestTheConsoleRecognisesTheFullDiskOfARealNode(t *testing.T) {
	script, err := os.ReadFile("../../api/console/site/verdict.js")
	if err != nil {
		t.Fatal(err)
	}
	prefix := regexp.MustCompile(`isFull = .*startsWith\('([^']+)'\)`).FindSubmatch(script)
	if prefix == nil {
		t.Fatal("verdict.js has no isFull that looks for a prefix")
	}
	node := testnode.Start(t, func(c *config.Config) { c.MinFree = config.Free{Percent: 99.9999} })
	res, err := http.Get(node.Endpoints()[0] + "/cluster/overview")
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if want := `"degraded":["` + string(prefix[1]); err != nil || !strings.Contains(string(body), want) {
		t.Errorf("no %s in the overview (%v):\n%s", want, err, body)
	}
}
