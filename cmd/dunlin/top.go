package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"
	"unicode/utf16"

	"github.com/dunlindb/dunlin/client"
)

type topCmd struct {
	nodes  `embed:""`
	Node   string `placeholder:"NAME" help:"Show only the requests that clients sent to this node."`
	Limit  int    `default:"10" placeholder:"NUMBER" help:"Rows of each table. JSON has all rows."`
	Output string `enum:"table,json" default:"table" short:"o" placeholder:"table|json" help:"How to print."`
}

// Help is shown below the flags of top.
func (topCmd) Help() string {
	return `A request or a line of a batch weighs 1, and a page of keys or changes 16. Each 16 KiB in or out adds 1. REFUSED counts
the answers 503 overloaded and 507. A request is slow if it took over a second; QUEUED is its wait for admission. The command needs
the right admin to all buckets.`
}

// Run asks one node, which asks all others.
func (c *topCmd) Run(ctx context.Context, s *streams) error {
	if c.Limit < 1 {
		return fmt.Errorf("--limit: %d is too low; use 1 or more", c.Limit)
	}
	cluster, err := c.connect(ctx, client.Options{Tries: 2})
	if err != nil {
		return err
	}
	defer cluster.Close()
	doc, err := cluster.Top(ctx, c.Node)
	if p, ok := errors.AsType[*client.Problem](err); ok && p.Status == http.StatusNotFound {
		return errors.New("the node has no /cluster/top; use --url with a node that is newer than release 0.4")
	}
	switch {
	case err != nil:
		return plain(err)
	case len(doc.Nodes) == 0 && len(doc.Missing) > 0:
		return errors.New(missingFromTop(doc.Missing[0]))
	case c.Output == "json":
		return printTopJSON(s.out, doc)
	}
	return printTop(s.out, doc, c.Limit)
}

func missingFromTop(m client.TopMissing) string { return m.Node + " is missing: " + m.Reason }

// printTop puts names into the last column, so that a long key does not widen the other rows.
func printTop(out io.Writer, doc client.Top, limit int) error {
	t := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintf(t, "requests of the last minute on %s: %d; refused: %d\n",
		strings.Join(doc.Nodes, ", "), doc.Total.Requests, doc.Total.Refused)
	for _, m := range doc.Missing {
		fmt.Fprintln(t, missingFromTop(m))
	}
	table := func(title string, entries []client.TopEntry) {
		if len(entries) > 0 {
			fmt.Fprintln(t, "\nSHARE\tWEIGHT\tREQUESTS\tIN\tOUT\tREFUSED\t"+title)
		}
		for _, e := range entries[:min(len(entries), limit)] {
			name := e.Client + e.Bucket
			if e.Key != "" {
				name += "/" + e.RawKey()
			}
			fmt.Fprintf(t, "%.0f %%\t%d\t%d\t%s\t%s\t%d\t%s\n", 100*float64(e.Weight)/float64(doc.Total.Weight),
				e.Weight, e.Requests, humanBytes(e.BytesIn), humanBytes(e.BytesOut), e.Refused, quoteUnlessPlain(name))
		}
	}
	table("BUCKET", doc.Buckets)
	table("KEY", doc.Keys)
	table("CLIENT", doc.Clients)
	if len(doc.Slow) == 0 {
		fmt.Fprintln(t, "\nno request took over a second")
	} else {
		fmt.Fprintln(t, "\nENDED\tNODE\tTOOK\tQUEUED\tSTATUS\tCLIENT\tSLOW REQUEST")
	}
	for _, s := range doc.Slow[:min(len(doc.Slow), limit)] {
		path := strings.NewReplacer("{bucket}", s.Bucket, "{key}", s.RawKey()).Replace(s.Route)
		fmt.Fprintf(t, "%s\t%s\t%d ms\t%d ms\t%d\t%s\t%s %s\n", s.Time.Local().Format(time.DateTime), s.Node,
			s.TookMS, s.QueuedMS, s.Status, quoteUnlessPlain(s.Client), s.Method, quoteUnlessPlain(path))
	}
	return t.Flush()
}

// quoteUnlessPlain quotes a name that has spaces, quotes, or anything that a terminal would not show as text.
func quoteUnlessPlain(name string) string {
	if quoted := strconv.Quote(name); len(quoted) != len(name)+2 || strings.Contains(name, " ") {
		return quoted
	}
	return name
}

// printTopJSON also escapes the control characters that JSON allows, because terminals obey some of them.
func printTopJSON(out io.Writer, doc client.Top) error {
	text, err := json.MarshalIndent(doc, "", "  ")
	if err != nil {
		return err
	}
	var safe strings.Builder
	for _, r := range string(text) {
		if r == '\n' || strconv.IsPrint(r) {
			safe.WriteRune(r)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			fmt.Fprintf(&safe, `\u%04x`, unit)
		}
	}
	_, err = fmt.Fprintln(out, safe.String())
	return err
}
