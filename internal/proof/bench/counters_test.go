package main

import (
	"strings"
	"testing"
)

func TestCountersAreComparedWithThePutOfTheirRound(t *testing.T) {
	c := counterCosts{Settings: settings{Rounds: 2}, Runs: runs{
		{Round: 1, Load: loadPlainPut, Rate: 900, CPU: 100}, {Round: 1, Load: "increment", Rate: 500, CPU: 150, Errors: 1},
		{Round: 2, Load: loadPlainPut, Rate: 900, CPU: 200}, {Round: 2, Load: "increment", Rate: 500, CPU: 300, Errors: 2},
	}}
	if text, want := c.markdown(), "| increment | 500 | 225 (150–300) | 1.50 | 3 |\n"; !strings.HasSuffix(text, want) {
		t.Errorf("the table does not end with %q:\n%s", want, text)
	}
}

func TestAClientOfEtcdFollowsTheKey(t *testing.T) {
	var c etcdCounterConn
	lost := `{"header":{"revision":"9"},"responses":[{"response_range":{"kvs":[{"mod_revision":"8","value":"NDE="}]}}]}`
	if done, err := c.learn([]byte(lost)); done || err != nil || c.count != 41 || c.revision != 8 {
		t.Fatalf("after a lost transaction: %v, %v, %+v", done, err, c)
	}
	if done, err := c.learn([]byte(`{"header":{"revision":"10"},"succeeded":true}`)); !done || err != nil || c.count != 42 || c.revision != 10 {
		t.Fatalf("after a won transaction: %v, %v, %+v", done, err, c)
	}
}
