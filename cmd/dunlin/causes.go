package main

import (
	"strings"

	"github.com/dunlindb/dunlin/client"
)

// olderCauses has the words by which nodes of release 0.4 and older show a cause. Those nodes send no field for it.
var olderCauses = map[string]string{
	client.CauseNoCredentials: "needs credentials",
	client.CauseNotPrimary:    "no primary",
	client.CauseNoAnswer:      "context deadline exceeded",
}

// hasCause reports whether a problem has the cause.
func hasCause(p *client.Problem, cause string) bool {
	return p.Cause == cause || p.Cause == "" && strings.Contains(p.Detail, olderCauses[cause])
}
