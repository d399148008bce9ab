package matrix

import (
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dunlindb/dunlin/client"
)

var adminRows = []row{
	{"status", "", func(x *cell) { must(x.T, x.checkStatus(x.output("-o", "json"))) }},
	{"status", "watch", func(x *cell) {
		p := x.start("--watch", "-o", "json")
		p.shows("}\n")
		p.interrupt()
		p.wait()
		first, _, _ := strings.Cut(p.out(), "\n")
		must(x.T, x.checkStatus(first))
	}},
	{"may-stop", "", func(x *cell) { x.prints("n1 may stop", "n1", "--wait") }},
	{"bucket ls", "", func(x *cell) { x.prints("late") }},
	{"bucket show", "", func(x *cell) { x.prints("7h", "late") }},
	{"bucket set", "", func(x *cell) {
		x.prints("9h", "changed", "ttl=9h")
		x.becomes("the ttl", "9h0m0s", func() any { return x.property("changed", "ttl") })
	}},
	{"bucket rm", "", func(x *cell) {
		x.output("doomed", "--yes")
		x.sameRecords(x.list("doomed"), nil)
	}},
	{"staleness", "", func(x *cell) { x.prints("always sees") }},
	{"top", "", func(x *cell) { x.prints("requests of the last minute") }},
	{"plan", "", func(x *cell) { x.prints("n4", "join", "n4") }},
	{"repair", "", func(x *cell) { x.start("--partition", "1").reportsRepair() }},
	{"monitoring", "", func(x *cell) {
		dir := filepath.Join(x.TempDir(), "monitoring")
		x.output(dir)
		for _, n := range x.nodes[1:] {
			if !strings.Contains(x.readFile(filepath.Join(dir, "prometheus.yml")), n.HTTP) {
				x.Fatal("prometheus.yml lacks", n.Name)
			}
		}
	}},
}

// checkStatus checks that a document of status has the view of a healthy node, and names that node's URL.
func (x *cell) checkStatus(text string) error {
	var doc struct {
		URL, Error string
		NotAlive   []string `json:"not_alive"`
	}
	if err := json.Unmarshal([]byte(text), &doc); err != nil {
		return err
	}
	var dead []string
	if x.fault.away() {
		dead = []string{"n1"}
	}
	switch {
	case doc.Error != "":
		return fmt.Errorf("status reports the error %q", doc.Error)
	case !slices.Equal(doc.NotAlive, dead):
		return fmt.Errorf("status says that %v are not alive, want %v", doc.NotAlive, dead)
	case !slices.Contains(x.urls[1:], doc.URL):
		return fmt.Errorf("status says that %s has answered, want one of %v", doc.URL, x.urls[1:])
	}
	return nil
}

// reportsRepair waits for the end of a repair. One that succeeds must report on n1, too.
func (p *process) reportsRepair() {
	p.x.Helper()
	if p.wait(needsN1) {
		for _, name := range []string{"n1", "n2", "n3"} {
			p.shows(name)
		}
	}
}

// prepareUsers makes one user for each row that changes one. Each reads the bucket a, and has one token.
func prepareUsers(x *cell) {
	operator := x.operator()
	for _, name := range []string{"listed", "changed", "doubled", "revoked", "deleted"} {
		ask(x, func(ctx context.Context) (client.Holders, error) {
			return operator.SetUser(ctx, client.User{Name: name, Read: []string{"a"}})
		})
		_, _, err := operator.CreateToken(x.Context(), name, 0)
		must(x.T, err)
	}
}

// userRows give their commands the cluster's secret. The other rows run without it.
var userRows = []row{
	{"user ls", "", func(x *cell) { x.withSecret().prints("listed") }},
	{"user add", "", changesUser("added", "reads [a] with 1 tokens", []string{"--read", "a"}, sentOnce)},
	{"user set", "", changesUser("changed", "reads [b] with 1 tokens", []string{"--read", "b"})},
	{"user token", "", changesUser("doubled", "reads [a] with 2 tokens", nil, sentOnce)},
	{"user revoke", "", changesUser("revoked", "reads [a] with 0 tokens", nil)},
	{"user rm", "", changesUser("deleted", absent, nil, sentOnce)},
}

func (x *cell) withSecret() *cell {
	x.env = append(x.env, "DUNLIN_SECRET="+x.secret)
	return x
}

// changesUser returns the test of a command whose first argument is a user.
func changesUser(name, want string, args []string, excuses ...excuse) func(*cell) {
	return func(x *cell) {
		if x.withSecret().start(append([]string{name}, args...)...).wait(excuses...) {
			operator := x.operator()
			x.becomes("the user", want, func() any { return describeUser(ask(x, operator.Users), name) })
		}
	}
}

func describeUser(users []client.User, name string) string {
	for _, u := range users {
		if u.Name == name {
			valid := slices.DeleteFunc(u.Tokens, func(t client.Token) bool { return t.Revoked })
			return fmt.Sprintf("reads %v with %d tokens", u.Read, len(valid))
		}
	}
	return absent
}

// steersHealing returns the test of a command after which the majority must have a state of healing.
func steersHealing(state string) func(*cell) {
	return func(x *cell) {
		x.prints("healing: " + state)
		x.equal("the state", ask(x, x.witness.Healing).State, state)
	}
}
