package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/dunlindb/dunlin/client"
)

// Once a member asks its clients for credentials, the table shows which ones do not. Until then it is as it was.
func TestStatusShowsWhoIsOpen(t *testing.T) {
	table := func(access ...string) string {
		var st clusterStatus
		for i, a := range access {
			m := client.MemberReport{Access: a, Ready: new(true)}
			m.Name, m.Alive = "n"+string(rune('1'+i)), true
			if a == "open" {
				m.Warning = "clients need no credentials"
			}
			st.Members = append(st.Members, m)
		}
		var out strings.Builder
		if err := st.table(&out); err != nil {
			t.Fatal(err)
		}
		return out.String()
	}
	if text := table("open", ""); strings.Contains(text, "ACCESS") || !strings.Contains(text, "READY\n") || !strings.Contains(text, "\nwarning: n1: clients need no credentials\n") {
		t.Error(text)
	}
	text := table("required", "open", "")
	for _, want := range []string{"READY  ACCESS\n", "yes    required\n", "yes    open\n", "yes    ?\n"} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in\n%s", want, text)
		}
	}
}

func TestStatusAsksALateMemberOnceMore(t *testing.T) {
	for _, c := range []struct {
		alive       bool
		late, asked int64
	}{{true, 0, 1}, {true, 1, 2}, {true, 9, 2}, {false, 9, 1}} {
		var asked atomic.Int64
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			found := `0`
			if asked.Add(1) <= c.late {
				found = `8,"causes":[{"reason":"silent","nodes":["n2"],"partitions":8}]`
			}
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprintf(w, `{"members":[{"name":"n2","alive":%t}],"replication":{"underreplicated_partitions":%s}}`, c.alive, found)
		}))
		defer node.Close()
		var out strings.Builder
		code := run(t.Context(), []string{"status", "--url", node.URL}, &streams{out: &out, err: &out})
		if code != 0 || asked.Load() != c.asked || strings.Contains(out.String(), "no answer from n2") != (c.late > 1) {
			t.Errorf("%+v: exit code %d after %d requests:\n%s", c, code, asked.Load(), &out)
		}
	}
}

func TestStatusDoesNotPrintTheTokenOfAURL(t *testing.T) {
	node := httptest.NewServer(newFakeCluster())
	defer node.Close()
	for _, output := range []string{"table", "json"} {
		var out strings.Builder
		url := strings.Replace(node.URL, "//", "//ada:dnl_SECRET@", 1)
		code := run(t.Context(), []string{"status", "--url", url, "-o", output}, &streams{out: &out, err: &out})
		if code != 0 || strings.Contains(out.String(), "dnl_") || !strings.Contains(out.String(), node.URL) {
			t.Errorf("exit code %d:\n%s", code, &out)
		}
	}
}
