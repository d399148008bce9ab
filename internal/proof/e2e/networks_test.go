package e2e

import (
	"fmt"
	"net/http"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/poll"
)

// twoNetworks is a lab whose machines have a first address that leads nowhere, and a second and third one (IPv4 and IPv6) that
// connect them. No node has --advertise. The last node is no founder.
func twoNetworks(t *testing.T, seed func(l *lab, i int) string) *lab {
	l := newLab(t, 4)
	seeds := fmt.Sprintf("n1@%s:8200,n2@%s:8200,n3@%s:8200", seed(l, 0), seed(l, 1), seed(l, 2))
	for i, p := range l.nodes {
		add := exec.Command("sh", "-ec", fmt.Sprintf("ip addr add 10.0.2.%d/32 dev lo; ip addr add fd77::%[1]d/64 dev eth0 nodad", i+1))
		if err := l.net.Launch(i)(add.Run); err != nil {
			t.Fatal(err)
		}
		p.set("DUNLIN_ADVERTISE", "")
		p.set("DUNLIN_SEEDS", seeds)
	}
	return l
}

func seedOfIPv4(l *lab, i int) string { return l.net.Address(i) }

func TestFoundingWithTwoNetworks(t *testing.T) {
	for name, seed := range map[string]func(*lab, int) string{
		"IPv4": seedOfIPv4,
		"IPv6": func(_ *lab, i int) string { return fmt.Sprintf("[fd77::%d]", i+1) },
	} {
		t.Run(name, func(t *testing.T) {
			l := twoNetworks(t, seed)
			l.start(l.nodes...)
			l.ready(l.nodes...)
			awaitAnswer(t, l.nodes[0], "/cluster/members", `"`+seed(l, 3)+`:8100"`)
			for i := range 20 { // some of the keys are n4's
				poll.Eventually(t, time.Minute, "stored by all primaries", func() error {
					status, body, err := try(t.Context(), "PUT", l.nodes[0].url(fmt.Sprintf("/kv/b/k%d?w=3&pw=3", i)), "x")
					if status != http.StatusNoContent {
						return fmt.Errorf("%d %s %v", status, body, err)
					}
					return nil
				})
			}
		})
	}
}

func TestAWrongAddressIsReported(t *testing.T) {
	l := twoNetworks(t, seedOfIPv4)
	founder, joiner := l.nodes[2], l.nodes[3]
	founder.set("DUNLIN_ADVERTISE", "10.0.2.3")
	joiner.set("DUNLIN_ADVERTISE", "10.0.2.4")
	l.start(l.nodes...)
	awaitAnswer(t, founder, "/readyz", "--advertise")
	awaitAnswer(t, joiner, "/readyz", "--advertise")

	for _, p := range []*process{founder, joiner} {
		l.signal(p, syscall.SIGTERM)
		p.set("DUNLIN_ADVERTISE", strings.TrimSuffix(p.http, ":8000"))
		l.start(p)
	}
	l.ready(l.nodes...)
	awaitAnswer(t, l.nodes[0], "/cluster/overview", `"underreplicated_partitions":0`)
}

func awaitAnswer(t *testing.T, p *process, path, part string) {
	t.Helper()
	poll.Eventually(t, 2*time.Minute, p.name+" answers "+path+" with "+part, func() error {
		if _, body, err := try(t.Context(), "GET", p.url(path), ""); !strings.Contains(body, part) {
			return fmt.Errorf("%s %v", body, err)
		}
		return nil
	})
}
