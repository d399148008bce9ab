package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"strings"
	"text/tabwriter"

	"github.com/dunlindb/dunlin/client"
)

type stalenessCmd struct {
	nodes  `embed:""`
	N      int    `placeholder:"NUMBER" help:"Replicas of a key; the cluster's n if it is left out."`
	Reader string `enum:"any,zone,node" default:"any" placeholder:"any|zone|node" help:"Which node a client reads from: any node, one in the zone of the node that it wrote to, or that same node."`
	Output string `enum:"table,json" default:"table" short:"o" placeholder:"table|json" help:"How to print."`
}

// Help is shown below the flags of staleness.
func (stalenessCmd) Help() string {
	return `Predicts for each R and W how often a read misses a write that was answered before, and shows what the choice costs. The
nodes measure that on writes and reads of clients, so there is nothing to see before some have come.`
}

// Run asks one node, which asks all others.
func (c *stalenessCmd) Run(ctx context.Context, s *streams) error {
	cluster, err := c.connect(ctx, client.Options{Tries: 2})
	if err != nil {
		return err
	}
	doc, err := cluster.Staleness(ctx, c.N, c.Reader, 0)
	if err != nil {
		return plain(err)
	}
	if c.Output == "json" {
		enc := json.NewEncoder(s.out)
		enc.SetIndent("", "  ")
		return enc.Encode(doc)
	}
	return printStaleness(s.out, doc)
}

func printStaleness(out io.Writer, doc client.Staleness) error {
	t := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "R\tW\tREAD\tWRITE\tA READ RIGHT AFTER THE ANSWER TO THE WRITE")
	for _, c := range doc.Choices {
		fmt.Fprintf(t, "%d\t%d\t%s\t%s\t%s\n", c.R, c.W, took(doc.ReadMS, c.R), took(doc.WriteMS, c.W), seesWrite(c))
	}
	if err := t.Flush(); err != nil {
		return err
	}
	fmt.Fprintln(out)
	if len(doc.WriteMS) == 0 {
		fmt.Fprintf(out, "writes measured so far: %d of the 100 that a prediction needs; each node measures two a second\n", doc.Writes)
	} else {
		fmt.Fprintf(out, "predicted from %d writes, for n=%d; READ and WRITE are medians\n", doc.Writes, doc.N)
	}
	if x := doc.Checked; x.Reads > 0 {
		fmt.Fprintf(out, "reads checked: %d; stale: %d, by the prediction %s\n", x.Reads, x.Stale, digits(x.Expected))
	}
	if len(doc.Behind) > 0 {
		fmt.Fprintf(out, "not predicted: %s came back recently and may miss more writes\n", strings.Join(doc.Behind, ", "))
	}
	if len(doc.Unheard) > 0 {
		fmt.Fprintf(out, "without the writes of %s, which did not answer\n", strings.Join(doc.Unheard, ", "))
	}
	return nil
}

// took is the median for k replicas.
func took(all []client.StalenessLatency, k int) string {
	if k > len(all) || all[k-1].Half == 0 {
		return "-"
	}
	return digits(all[k-1].Half) + " ms"
}

// seesWrite says what a choice of R and W means.
func seesWrite(c client.StalenessChoice) string {
	switch {
	case c.Always:
		return "always sees the write"
	case len(c.Stale) == 0 || c.Stale[0] == 0:
		return "saw the write in each case"
	}
	return fmt.Sprintf("misses the write in %s of 100 cases; after %s ms, in 1 of 1,000", digits(100*c.Stale[0]), digits(c.Fresh["99.9"]))
}

// digits writes a number with about two digits.
func digits(x float64) string {
	places := 0
	if x < 10 && x > 0 {
		places = 1
	}
	if x < 1 && x > 0 {
		places = 2
	}
	return strconv.FormatFloat(x, 'f', places, 64)
}
