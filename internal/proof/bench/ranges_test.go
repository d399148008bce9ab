package main

import (
	"strings"
	"testing"
)

func TestOnlyAFullPageCounts(t *testing.T) {
	two, withValues := rangeLoad{limit: 2}, rangeLoad{limit: 2, values: true}
	for _, c := range []struct {
		load       rangeLoad
		answer     string
		etcd, want bool
	}{
		{two, `{"keys":["f1/1","f1/2"],"next":"f1/2"}`, false, true},
		{two, `{"keys":["f1/1"],"next":"f1/1"}`, false, false},
		{withValues, `{"keys":[{"key":"f1/1"},{"key":"f1/2"}]}`, false, true},
		{two, `{"kvs":[{"key":"ZjEvMQ=="}]}`, true, false},
		{rangeLoad{}, `{"header":{}}`, true, false},
	} {
		if got := c.load.full([]byte(c.answer), c.etcd); got != c.want {
			t.Errorf("%+v, %s: %v", c.load, c.answer, got)
		}
	}
}

func TestListingsAreComparedWithTheGetOfTheirRound(t *testing.T) {
	r := &ranges{}
	for round, cpu := range []float64{50, 100} {
		r.Runs = append(r.Runs, measurement{Round: round, Server: "s", Load: "GET", CPU: cpu},
			measurement{Round: round, Server: "s", Load: "20 keys", CPU: 7 * cpu})
	}
	if text, want := r.markdown(), "| s | 7.00 |"; !strings.Contains(text, want) {
		t.Errorf("%q is not in\n%s", want, text)
	}
}
