package main

import (
	"net/http/httptest"
	"strings"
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
