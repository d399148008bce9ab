package main

import (
	"testing"

	"github.com/dunlindb/dunlin/internal/proof/testnode"
)

func TestArgumentsThatAreNotUTF8(t *testing.T) {
	t.Parallel()
	s := kvShell{t, testnode.Start(t).Endpoints()[0]}
	s.want(0, "(4 bytes", "kv", "put", "b", "k\xe9", "caf\xe9")
	s.want(0, "caf\xe9", "kv", "get", "b", "k\xe9")
	s.want(1, "", "kv", "get", "b", "k\xe8")
	s.want(0, "", "bucket", "set", "tags", "type=set")
	s.want(1, "UTF-8", "kv", "change-set", "tags", "k", "--add", "caf\xe9")
	s.want(0, "", "bucket", "set", "docs", "type=document")
	s.want(1, "UTF-8", "kv", "patch", "docs", "k", "{\"a\":\"caf\xe9\"}")
}

func TestAChangeWithAConditionMakesNoKey(t *testing.T) {
	t.Parallel()
	s := kvShell{t, testnode.Start(t).Endpoints()[0]}
	s.want(0, "", "bucket", "set", "logins", "type=document")
	s.want(0, "ann", "kv", "patch", "logins", "k", `{"user":"ann"}`)
	s.want(0, "ann", "kv", "patch", "logins", "k", "{}", "--if-match=*", "--r=all")
	s.want(1, "r=", "kv", "rm", "logins", "k", "--r=9")
	s.want(0, "deleted", "kv", "rm", "logins", "k", "--r=all")
	s.want(exitConditionFailed, "has no value", "kv", "patch", "logins", "k", "{}", "--if-match=*")
}
