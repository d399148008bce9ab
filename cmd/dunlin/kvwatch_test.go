package main

import (
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/client"
)

func TestWatchPrintsOneLineForEachState(t *testing.T) {
	value := func(s string) client.Sibling { return client.Sibling{Value: []byte(s)} }
	for _, c := range []struct {
		output string
		state  *client.Object
		want   string
	}{
		{"value", nil, "(absent)"},
		{"json", nil, `{"context":"","siblings":[]}`},
		{"value", &client.Object{Siblings: []client.Sibling{value("one\n")}}, "one"},
		{"value", &client.Object{Siblings: []client.Sibling{value("a\nb"), value("\x1b"), {Deleted: true}}}, `"a\nb"` + "\t" + `"\x1b"` + "\t(deleted)"},
	} {
		var out strings.Builder
		if err := (&kvWatch{Output: c.output}).print(&out, c.state); err != nil || out.String() != c.want+"\n" {
			t.Errorf("%q, %v; want %q", out.String(), err, c.want)
		}
	}
}
