package matrix

import (
	"context"
	"os"
	"slices"

	"github.com/dunlindb/dunlin/client"
)

// lastRows end TestCommands, because they depend on their order, or leave a change under way.
var lastRows = []row{
	{"healing pause", "", steersHealing(client.HealPaused)},
	{"healing resume", "", steersHealing(client.HealOff)},
	{"update", "no wait", func(x *cell) { // a majority decides, so this needs no n1
		if x.start("n2", "--weight=2", "--yes", "--no-wait").wait(sentOnce) {
			x.becomes("the weight of n2", 2, func() any { return x.member("n2").Weight })
		}
	}},
}

// memberRows run in this order. At first, n5 is in the region far, and the other five are in the region home.
var memberRows = []row{
	{"repair", "running", func(x *cell) {
		x.order(x.T, slowN4)
		p := x.start()
		p.shows("partitions")
		p.meetFault()
		p.reportsRepair()
	}},
	{"update", "running", func(x *cell) {
		x.order(x.T, slowN4)
		p := x.start("n3", "--weight=2", "--yes")
		p.shows("is decided")
		p.meetFault()
		if p.wait(needsN1) {
			x.changeEnds()
			x.equal("the weight of n3", x.member("n3").Weight, 2)
		}
	}},
	{"cancel", "", cancelChange},
	{"restore", "strong", restoreStrong},
	{"region drop", "", func(x *cell) {
		if x.changes("far") {
			x.equal("far holds copies", x.farHasCopies(), false)
		}
	}},
	{"region add", "", func(x *cell) {
		if x.farHasCopies() {
			x.aside("region", "drop", "far", "--yes")
		}
		if x.changes("far") {
			x.equal("far holds copies", x.farHasCopies(), true)
		}
	}},
	{"replace", "", replaceN4},
	{"leave", "", func(x *cell) {
		if x.changes("n4") {
			x.equal("n4 is a member", x.member("n4").ID != "", false)
		}
	}},
	{"remove", "", removeDead},
}

// slowN4 makes a repair or a change last some seconds.
const slowN4 = "delay?from=n4&rtt=400ms"

// changes runs a change of the members after the nodes have noticed the fault. It reports whether the command has succeeded.
func (x *cell) changes(args ...string) bool {
	x.Helper()
	x.meetFault()
	x.awaitNotice(x.T)
	if !x.start(append(args, "--yes")...).wait(needsN1, sentOnce) {
		return false
	}
	x.changeEnds()
	return true
}

// changeEnds waits until n2, too, knows that the change is through.
func (x *cell) changeEnds() {
	x.Helper()
	x.becomes("a change under way", false, func() any { return ask(x, x.witness.Transfers).Changing })
}

// member returns the member with this name, or the zero value.
func (x *cell) member(name string) client.Member {
	x.Helper()
	for _, m := range ask(x, x.witness.Members) {
		if m.Name == name && m.IsMember() {
			return m
		}
	}
	return client.Member{}
}

func (x *cell) farHasCopies() bool {
	x.Helper()
	return slices.ContainsFunc(ask(x, x.witness.Overview).Regions, func(r client.Region) bool { return r.Name == "far" && r.Copies > 0 })
}

// A frozen n5 holds a change up, so that there is one to cancel in every column.
func cancelChange(x *cell) {
	x.order(x.T, "nodes/n5/freeze")
	x.aside("update", "n2", "--weight=3", "--yes", "--no-wait")
	x.meetFault()
	x.awaitNotice(x.T)
	if x.start("--yes", "--no-wait").wait(sentOnce) {
		x.becomes("the weight of n2", 1, func() any { return x.member("n2").Weight })
	}
}

// To make a bucket strong is a change in which every member takes part.
func restoreStrong(x *cell) {
	file, want := x.path("strong.backup"), records(3, 8)
	x.setProperties("strong", client.Properties{"consistency": "strong"})
	x.awaitCalm(x.T)
	x.fill("strong", want)
	x.aside("backup", "save", file, "--bucket", "strong")
	x.meetFault()
	x.awaitNotice(x.T)
	if x.start(file, "--into", "again").wait(needsN1) {
		x.equal("the consistency", x.property("again", "consistency"), "strong")
		x.sameRecords(x.list("again"), want)
	}
}

func replaceN4(x *cell) {
	lost := x.member("n4").ID
	x.order(x.T, "nodes/n4/kill")
	must(x.T, os.RemoveAll(x.node("n4").Data))
	x.order(x.T, "nodes/n4/start")
	await(x.T, "n4 can be replaced", func(ctx context.Context) error {
		_, err := x.witness.Plan(ctx, client.Change{Action: "replace", Node: "n4"})
		return err
	})
	if x.changes("n4") {
		if id := x.member("n4").ID; id == lost || id == "" {
			x.Fatalf("n4 has the id %q, and the lost node had %q", id, lost)
		}
	}
}

// The node behind the first URL is the one to remove, if it is away. The command needs no dead member then, and must succeed.
func removeDead(x *cell) {
	name := "n1"
	if !x.fault.away() {
		name = "n3"
		x.order(x.T, "nodes/n3/kill")
		x.awaitDead(x.T, "n2", name)
	}
	x.meetFault()
	x.awaitNotice(x.T)
	if x.start(name, "--yes").wait(sentOnce) {
		x.changeEnds()
		x.equal(name+" is a member", x.member(name).ID != "", false)
	}
}
