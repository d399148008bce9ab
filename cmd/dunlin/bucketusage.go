package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"text/tabwriter"

	"github.com/dunlindb/dunlin/client"
)

// listUsage prints what each bucket holds, the largest first.
func listUsage(ctx context.Context, out io.Writer, cluster *client.Client) error {
	buckets, missing, err := cluster.BucketUsage(ctx)
	if p, ok := errors.AsType[*client.Problem](err); ok && p.Parameter == "usage" {
		return errors.New("this node does not count what buckets hold; update it, or give the --url of a newer node")
	} else if err != nil {
		return err
	}
	var estimated error
	tw := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(tw, "BUCKET\tKEYS\tSIZE\tMAX_SIZE")
	for _, name := range slices.SortedFunc(maps.Keys(buckets), func(a, b string) int {
		return cmp.Or(cmp.Compare(buckets[b].Bytes, buckets[a].Bytes), cmp.Compare(a, b))
	}) {
		u, about := buckets[name], ""
		if !u.Complete {
			about = "~"
			estimated = errors.New("figures with ~ are estimates, because members are down, starting or not updated; see dunlin status")
		}
		limit := cmp.Or(u.MaxSize, "-")
		if u.Full {
			limit += " (full)"
		}
		fmt.Fprintf(tw, "%s\t%s%d\t%s%s\t%s\n", name, about, u.Keys, about, humanBytes(u.Bytes), limit)
	}
	return cmp.Or(tw.Flush(), errors.Join(incompleteList(missing), estimated))
}
