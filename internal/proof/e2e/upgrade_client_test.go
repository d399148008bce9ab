package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
)

const upgradeSecret = "open sesame, it is an upgrade"

// regular is a client that keeps its token, its session and a context while the programs of the nodes change. Its key has a
// long history, so the context has the longest form of the program that gave it out.
type regular struct {
	token, revoked   string
	session, context string
	first            string // a context from before all upgrades
	writes           int
	rereadAt         *process // the next visit first gets a new context from this node
}

const regularKey = "/kv/regular/visits"

// newRegular makes two users through a node, revokes the token of one, and writes the key as the other.
func newRegular(t *testing.T, p *process) *regular {
	t.Helper()
	user := func(args ...string) string {
		command := exec.Command(p.program, append([]string{"user"}, append(args, "--url", p.url(""))...)...)
		command.Env = append(os.Environ(), "DUNLIN_SECRET="+upgradeSecret)
		out, err := command.Output()
		if err != nil {
			t.Fatalf("%v: %v", command, err)
		}
		return strings.TrimSpace(string(out))
	}
	r := &regular{token: user("add", "regular", "--write", "regular"), revoked: user("add", "former", "--admin"), session: "new"}
	user("revoke", "former")
	for range 70 {
		r.write(t, p)
	}
	r.first = r.context
	return r
}

func (r *regular) headers(more ...string) []string {
	return append(more, "Authorization", "Bearer "+r.token, "Dunlin-Session", r.session)
}

func (r *regular) write(t *testing.T, p *process) {
	t.Helper()
	r.writes++
	value := fmt.Sprint(r.writes)
	a := want(t, 204, "PUT", p.url(regularKey), value, r.headers("Idempotency-Key", value, "Dunlin-Context", r.context)...)
	r.context, r.session = a.context(), a.header.Get("Dunlin-Session")
}

// visit reads and writes through each running node, with the context and the session from the node before it.
func (r *regular) visit(t *testing.T, nodes []*process) {
	t.Helper()
	if r.rereadAt != nil {
		r.context, r.rereadAt = want(t, 200, "GET", r.rereadAt.url(regularKey), "", r.headers()...).context(), nil
	}
	for _, p := range nodes {
		if p.Process == nil {
			continue
		}
		if got := want(t, 200, "GET", p.url(regularKey+"?r=1"), "", r.headers()...).body; got != fmt.Sprint(r.writes) {
			t.Errorf("%s shows %q after write %d of the session", p.name, got, r.writes)
		}
		r.write(t, p)
		// The node accepts the oldest context, and then refuses to use the latest Idempotency-Key for another value.
		want(t, 422, "PUT", p.url(regularKey), "other", r.headers("Idempotency-Key", fmt.Sprint(r.writes), "Dunlin-Context", r.first)...)
		want(t, 403, "GET", p.url("/kv/other/key"), "", r.headers()...)
		want(t, 401, "GET", p.url(regularKey), "", "Authorization", "Bearer "+r.revoked)
	}
}
