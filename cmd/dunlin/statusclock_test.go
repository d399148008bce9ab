package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/client"
)

func TestStatusNamesWrongClocks(t *testing.T) {
	const year = 365 * 86400
	for _, c := range []struct {
		name    string
		own     *float64
		members []*float64 // n1 is the node that was asked; nil: an older program, or no answer
		want    string
	}{
		{"all agree", new(0.5), []*float64{new(0.0), new(1.5), new(-0.1)}, ""},
		{"another node", new(0.0), []*float64{new(0.0), new(0.0), new(1.0 * year)}, "clock: n3 is 365 d ahead of the other clocks\n"},
		{"the asked node", new(300.0), []*float64{new(0.0), new(300.0), new(300.0)}, "clock: n1 is 5 min behind the other clocks\n"},
		{"this machine", new(-7.0), []*float64{new(0.0), new(0.0), new(0.0)}, "clock: this machine is 7 s behind the other clocks\n"},
		{"the only upgraded node", new(-10800.0), []*float64{new(0.0), nil, nil}, "clock: n1 is 3 h ahead of the other clocks\n"},
		{"an older program was asked", nil, []*float64{nil, nil, nil}, ""},
	} {
		st := clusterStatus{URL: "u", ClockOffset: c.own}
		for i, offset := range c.members {
			st.Members = append(st.Members, client.MemberReport{Member: client.Member{Name: fmt.Sprint("n", i+1), Alive: true}, Ready: new(true), ClockOffset: offset})
		}
		var out strings.Builder
		if err := st.table(&out); err != nil {
			t.Fatal(err)
		}
		if _, got, _ := strings.Cut(out.String(), "as seen from u\n"); got != c.want {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}

// A slow answer must not look like a wrong clock.
func TestOwnClockOffsetAllowsForTheRoundTrip(t *testing.T) {
	for node, want := range map[int64]float64{90: 10, 100: 0, 103: 0, 105: 0, 125: -20} {
		if got := *ownClockOffset(time.Unix(node, 0), time.Unix(100, 0), time.Unix(105, 0)); got != want {
			t.Errorf("the node says %d: %v, want %v", node, got, want)
		}
	}
}
