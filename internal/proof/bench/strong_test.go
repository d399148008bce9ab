package main

import (
	"strings"
	"testing"
	"time"
)

func TestStrongLoadsAreComparedWithTheirKind(t *testing.T) {
	c := strongCosts{Settings: settings{Rounds: 1}, Runs: runs{
		{Load: loadQuorumPut, CPU: 100}, {Load: loadQuorumGet, CPU: 40}, {Load: "strong GET", Rate: 900, CPU: 50}, {Load: "etcd: put", Rate: 500, CPU: 300},
	}, Outages: []outage{{"etcd", "killed", 1200 * time.Millisecond, 1300 * time.Millisecond}}}
	for _, want := range []string{"| 1.25 | 0 |\n| etcd: put", "| 300 | 3.00 | 0 |", "| etcd | killed | 1200 | 1300 |"} {
		if text := c.markdown(); !strings.Contains(text, want) {
			t.Errorf("no %q in:\n%s", want, text)
		}
	}
}

func TestAKeyThatNeverComesBackCountsToTheEnd(t *testing.T) {
	if got := longestGaps([][]time.Duration{{1, 12, 15, 19, 25}, {9, 11}}, 10, 20); got.Any != 4 || got.Worst != 9 {
		t.Errorf("%+v", got)
	}
}
