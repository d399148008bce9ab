package main

import (
	"strings"
	"testing"
)

func TestTheLogIsComparedWithThePutOfItsRound(t *testing.T) {
	c := feedCosts{Delays: []float64{1, 2, 30}, Runs: runs{
		{Round: 1, Load: loadLogged, CPU: 110, Errors: 1}, {Round: 1, Load: loadUnlogged, CPU: 100},
		{Round: 2, Load: loadUnlogged, CPU: 200}, {Round: 2, Load: loadLogged, CPU: 220, Errors: 2},
	}}
	row := "| " + loadLogged + " | 165 (110–220) | 1.10 | 0 | 0 | 3 |\n"
	for _, want := range []string{row, "2.00 ms in the median, and 30.0 ms at most"} {
		if text := c.markdown(); !strings.Contains(text, want) {
			t.Errorf("%q is not in\n%s", want, text)
		}
	}
}
