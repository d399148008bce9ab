package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/dunlindb/dunlin/client"
)

// changeFlags are those of every command that changes the members of a cluster.
type changeFlags struct {
	nodes  `embed:""`
	Yes    bool `short:"y" help:"Do it without asking."`
	NoWait bool `help:"Do not wait until the change has finished."`
}

type leaveCmd struct {
	changeFlags `embed:""`
	Node        string `arg:"" help:"Name of the member that leaves. It hands over its data first."`
}

type removeCmd struct {
	changeFlags `embed:""`
	Nodes       []string `arg:"" help:"Names of the members that are stopped for good, such as all of a lost region. What only they hold is lost."`
	Force       bool     `help:"Half of the members or more are lost for good: the others go on alone. Names the partitions whose data is lost. A removed node can come back only with an empty directory."`
}

type replaceCmd struct {
	changeFlags `embed:""`
	Node        string `arg:"" help:"Name of the member whose disk is lost."`
	With        string `placeholder:"NAME" help:"Name of the new node that takes its place. Default: the name of the member."`
}

type updateCmd struct {
	changeFlags `embed:""`
	Node        string  `arg:"" help:"Name of the member."`
	Weight      int     `placeholder:"NUMBER" help:"Its share of the data relative to the other members."`
	Zone        *string `placeholder:"ZONE" help:"Its failure zone."`
}

type cancelCmd struct {
	changeFlags `embed:""`
}

type planCmd struct {
	nodes  `embed:""`
	Action string  `arg:"" enum:"join,leave,remove,replace,update,cancel,bucket,add-region,drop-region" help:"join, leave, remove, replace, update, cancel, bucket, add-region or drop-region."`
	Node   string  `arg:"" optional:"" name:"name" help:"Name of the node, bucket or region to change. For remove, separate several names with commas."`
	With   string  `placeholder:"NAME" help:"For replace: the new node, if it has another name."`
	Weight int     `placeholder:"NUMBER" help:"For join and update."`
	Zone   *string `placeholder:"ZONE" help:"For join and update."`
	Region string  `placeholder:"REGION" help:"For join."`
	N      int     `placeholder:"NUMBER" help:"For bucket: how many replicas its keys get; the cluster's n if it is left out."`
}

// Run makes the change.
func (c *leaveCmd) Run(ctx context.Context, s *streams) error {
	return c.change(ctx, s, client.Change{Action: "leave", Node: c.Node})
}

// Run makes the change.
func (c *removeCmd) Run(ctx context.Context, s *streams) error {
	names := strings.Fields(strings.ReplaceAll(strings.Join(c.Nodes, " "), ",", " "))
	return c.change(ctx, s, client.Change{Action: "remove", Node: strings.Join(names, ","), Force: c.Force})
}

// Run makes the change.
func (c *replaceCmd) Run(ctx context.Context, s *streams) error {
	err := c.change(ctx, s, client.Change{Action: "replace", Node: c.Node, With: c.With})
	if err != nil && c.With == "" && inPod() {
		return c.awaitPod(ctx, s, err)
	}
	return err
}

// Run makes the change.
func (c *updateCmd) Run(ctx context.Context, s *streams) error {
	if c.Weight == 0 && c.Zone == nil {
		return errors.New("give --weight with a number from 1, --zone, or both")
	}
	return c.change(ctx, s, client.Change{Action: "update", Node: c.Node, Weight: c.Weight, Zone: c.Zone})
}

// Run makes the change.
func (c *cancelCmd) Run(ctx context.Context, s *streams) error {
	return c.change(ctx, s, client.Change{Action: "cancel"})
}

// Run prints what a change would do.
func (c *planCmd) Run(ctx context.Context, s *streams) error {
	if c.Node == "" && c.Action != "cancel" {
		return fmt.Errorf("plan %s: the name of the node, bucket or region is missing", c.Action)
	}
	ch := client.Change{Action: c.Action, Node: c.Node, With: c.With, Weight: c.Weight, Zone: c.Zone, N: c.N, Region: c.Region}
	switch c.Action {
	case "bucket":
		ch.Node, ch.Bucket = "", c.Node
	case "add-region", "drop-region":
		ch.Node, ch.Region = "", c.Node
	}
	cluster, err := c.connect(ctx, client.Options{Tries: 2})
	if err != nil {
		return err
	}
	_, err = showPlan(ctx, s.out, cluster, ch)
	return err
}

// change shows what would happen, asks, makes the change, and waits until it is through.
func (c *changeFlags) change(ctx context.Context, s *streams, ch client.Change) error {
	cluster, err := c.connect(ctx, client.Options{Tries: 2})
	if err != nil {
		return err
	}
	plan, err := showPlan(ctx, s.out, cluster, ch)
	if err != nil {
		return err
	}
	ch.AtRisk, ch.LoseStrong = len(plan.AtRisk), len(plan.StrongAtRisk) > 0
	if !c.Yes {
		if err := confirm(s); err != nil {
			return err
		}
	}
	before, err := cluster.Members(ctx)
	if err != nil {
		return plain(err)
	}
	epoch, err := cluster.Apply(ctx, ch)
	if errors.Is(err, client.ErrOutcomeUnknown) {
		return fmt.Errorf("%w; dunlin status --watch shows whether the change is under way", err)
	}
	if err != nil {
		return plain(err)
	}
	fmt.Fprintf(s.out, "epoch %d is decided\n", epoch)
	decided := decidedChange{s, cluster, ch, plan, before}
	if !c.NoWait {
		if err = decided.finish(ctx, epoch); err == nil {
			return nil
		}
	}
	decided.warnOfRegion()
	return err
}

// confirm reads a yes from a person.
func confirm(s *streams) error {
	fmt.Fprint(s.err, "Go on? Type yes: ")
	line, err := bufio.NewReader(io.LimitReader(s.in, 1<<10)).ReadString('\n')
	if strings.TrimSpace(line) == "yes" {
		return nil
	}
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	return errors.New("nothing was changed (give --yes to go on without being asked)")
}

func showPlan(ctx context.Context, w io.Writer, cluster *client.Client, ch client.Change) (client.Plan, error) {
	p, err := cluster.Plan(ctx, ch)
	if err != nil {
		return p, plain(err)
	}
	if err := showShares(w, p.Nodes); err != nil {
		return p, err
	}
	estimate := fmt.Sprintf(", about %s, about %s", size(p.Bytes), time.Duration(p.Seconds*float64(time.Second)).Round(time.Second))
	if p.SizeUnknown {
		estimate = "; for size and time, ask a node that holds copies"
	}
	fmt.Fprintf(w, "\nepoch %d: %d of %d replicas of partitions are copied%s\n", p.Epoch, p.Moved, p.Slots, estimate)
	if p.SharedZone > 0 {
		fmt.Fprintf(w, "%d partitions will have two replicas in one zone\n", p.SharedZone)
	}
	for _, cost := range p.Costs {
		fmt.Fprintf(w, "COST: %s\n", cost)
	}
	if ch.Force {
		showLoss(w, p)
	} else if len(p.AtRisk) > 0 {
		fmt.Fprintf(w, "AT RISK: of %d partitions fewer old replicas answer than a quorum; what only the others acknowledged is lost: %s\n", len(p.AtRisk), partitions(p.AtRisk))
	}
	if len(p.StrongAtRisk) > 0 {
		fmt.Fprintf(w, "AT RISK: these strong buckets may lose acknowledged writes, and give a lock or a version twice: %s\n", strings.Join(p.StrongAtRisk, ", "))
		fmt.Fprintln(w, "Go on only if all removed members are stopped for good.")
	}
	return p, nil
}

// showShares prints the table of a plan. A cluster with regions gets a column for them, and its rows are sorted by it.
func showShares(w io.Writer, shares []client.PlanShare) error {
	tw := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	if len(shares) > 0 && shares[0].Region != "" {
		slices.SortFunc(shares, func(a, b client.PlanShare) int {
			return cmp.Or(cmp.Compare(a.Region, b.Region), cmp.Compare(a.Name, b.Name))
		})
		fmt.Fprint(tw, "REGION\t")
	}
	fmt.Fprintln(tw, "NAME\tZONE\tWEIGHT\tPARTITIONS\tTHEN\tGAINS\tLOSES")
	for _, n := range shares {
		if n.Region != "" {
			fmt.Fprintf(tw, "%s\t", n.Region)
		}
		fmt.Fprintf(tw, "%s\t%s\t%d\t%d\t%d\t%d\t%d\n", n.Name, dash(n.Zone), n.Weight, n.Before, n.After, n.Gains, n.Loses)
	}
	return tw.Flush()
}

// showLoss prints what a forced removal loses, all of it.
func showLoss(w io.Writer, p client.Plan) {
	if len(p.Lost) == 0 {
		fmt.Fprintln(w, "\nEvery partition keeps a replica.")
	} else {
		fmt.Fprintf(w, "\nLOST: of %d partitions nothing is left: %s\n", len(p.Lost), ranges(p.Lost))
	}
	var some []int
	for _, q := range p.AtRisk {
		if !slices.Contains(p.Lost, q) {
			some = append(some, q)
		}
	}
	if len(some) > 0 {
		fmt.Fprintf(w, "AT RISK: of %d more partitions fewer replicas are left than a quorum; "+
			"what only the lost ones acknowledged is lost: %s\n", len(some), ranges(some))
	}
	fmt.Fprintln(w, "A removed node can come back only with an empty directory. Go on only if all of them are stopped for good.")
}

// ranges lists all of some ascending numbers: 1-3, 7.
func ranges(ps []int) string {
	if len(ps) == 0 {
		return "none"
	}
	var out []string
	for i := 0; i < len(ps); {
		j := i
		for j+1 < len(ps) && ps[j+1] == ps[j]+1 {
			j++
		}
		if text := strconv.Itoa(ps[i]); j > i {
			out = append(out, text+"-"+strconv.Itoa(ps[j]))
		} else {
			out = append(out, text)
		}
		i = j + 1
	}
	return strings.Join(out, ", ")
}

// partitions lists the first of many.
func partitions(ps []int) string {
	const most = 20
	text := strings.Trim(fmt.Sprint(ps[:min(len(ps), most)]), "[]")
	if len(ps) > most {
		text += fmt.Sprintf(" and %d more", len(ps)-most)
	}
	return text
}

func size(bytes int64) string {
	switch {
	case bytes >= 1<<30:
		return fmt.Sprintf("%.1f GiB", float64(bytes)/(1<<30))
	case bytes >= 1<<20:
		return fmt.Sprintf("%.1f MiB", float64(bytes)/(1<<20))
	}
	return fmt.Sprintf("%.1f KiB", float64(bytes)/(1<<10))
}
