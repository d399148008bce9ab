package main

import (
	"testing"

	"github.com/dunlindb/dunlin/internal/proof/testnode"
)

func TestRangesOfKeys(t *testing.T) {
	t.Parallel()
	s := kvShell{t, testnode.Start(t).Endpoints()[0]}
	for _, key := range []string{"a,/1", "a,/2", "a,/3", "b"} {
		s.want(0, "stored", "kv", "put", "b", key, "v")
	}
	s.want(1, "--prefix", "kv", "rm-range", "b")
	s.want(1, "--prefix is empty", "kv", "rm-range", "b", "--prefix", "")
	s.want(1, "--before is empty", "kv", "rm-range", "b", "--prefix=a", "--before", "")
	s.want(1, "--before is given twice", "kv", "rm-range", "b", "--prefix=a", "--before=a", "--before=z")
	s.want(0, "1 key deleted", "kv", "rm-range", "b", "--prefix=a,/", "--after=a,/1", "--before=a,/3")
	if got := s.want(0, "", "kv", "ls", "b", "--reverse", "--before=b", "--r=all"); got != "a,/3\na,/1\n" {
		t.Errorf("the keys are %q", got)
	}
}
