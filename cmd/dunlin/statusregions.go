package main

import (
	"fmt"
	"io"
	"math"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/dunlindb/dunlin/client"
)

// lagLimit is the lag above which status names the member that is furthest behind.
const lagLimit = 5 * time.Minute

// regionTable prints the regions, if the cluster has any.
func (st clusterStatus) regionTable(w io.Writer) error {
	if len(st.Regions) == 0 {
		return nil
	}
	tw := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(tw, "\nREGION\tCOPIES\tALIVE\tLAG")
	for _, r := range st.Regions {
		lag := "unknown"
		if !st.hasLag(r) {
			lag = "-"
		} else if r.LagSeconds != nil {
			lag = lagOf(r).String()
		}
		fmt.Fprintf(tw, "%s\t%d\t%d/%d\t%s\n", r.Name, r.Copies, r.Alive, r.Members, lag)
	}
	return tw.Flush()
}

// hasLag reports whether r is another region than that of the answering node, and both hold copies.
func (st clusterStatus) hasLag(r client.Region) bool {
	return r.Name != st.Region && r.Copies > 0 && slices.ContainsFunc(st.Regions, func(o client.Region) bool { return o.Name == st.Region && o.Copies > 0 })
}

// lagOf rounds up, so that the lag stays a bound.
func lagOf(r client.Region) time.Duration {
	return time.Duration(math.Ceil(*r.LagSeconds)) * time.Second
}

// laggingRegions are lines about the regions whose lag is above lagLimit, or unknown.
func (st clusterStatus) laggingRegions() (out []told) {
	for _, r := range st.Regions {
		var text string
		switch {
		case !st.hasLag(r):
			continue
		case r.LagSeconds == nil:
			text = fmt.Sprintf("lag: it is not known which writes of %s have reached %s", st.Region, r.Name)
		case lagOf(r) > lagLimit:
			text = fmt.Sprintf("lag: %s may lack writes of %s that are more than %.0f minutes old", r.Name, st.Region, lagLimit.Minutes())
		default:
			continue
		}
		if r.LagPeer != "" {
			text += "; " + r.LagPeer + " is furthest behind"
		}
		out = append(out, told{"lag " + r.Name, text, "lag: no warning for " + r.Name})
	}
	return out
}
