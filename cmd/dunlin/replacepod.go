package main

import (
	"context"
	"fmt"
	"os"
	"slices"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/config"
)

// inPod reports whether the command runs beside a node with --kubernetes.
func inPod() bool {
	on, _ := config.Normalize("kubernetes", os.Getenv("DUNLIN_KUBERNETES"))
	return on == "true"
}

// awaitPod follows a failed replacement. A pod with a new volume replaces its member by itself, usually before a script can.
// If a ready member has the name, awaitPod waits until that member holds its data. Otherwise it returns the failure.
func (c *replaceCmd) awaitPod(ctx context.Context, s *streams, failure error) error {
	cluster, err := c.connect(ctx, client.Options{Tries: 2})
	if err != nil {
		return failure
	}
	if o, err := cluster.Overview(ctx); err != nil || !inPlace(o.Members, c.Node) {
		return failure
	}
	fmt.Fprintf(s.out, "%s is a ready member already; a pod with a new volume needs no command\n", c.Node)
	if c.NoWait {
		return nil
	}
	return decidedChange{streams: s, cluster: cluster}.finish(ctx, 0)
}

// inPlace reports whether a ready member has the name, and no other node has a claim to the name.
func inPlace(all []client.MemberReport, name string) bool {
	named := slices.DeleteFunc(slices.Clone(all), func(m client.MemberReport) bool {
		return m.Name != name || m.State == "removed" || !m.IsMember() && !m.Alive
	})
	return len(named) == 1 && named[0].State != "leaving" && named[0].Ready != nil && *named[0].Ready
}
