package matrix

import (
	"slices"
	"sync"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/proof/tier"
)

// atOnce bounds the commands that one column runs after the fault at the same time.
const atOnce = 3

// dataRows returns the rows of TestCommands.
func dataRows() []row {
	return slices.Concat(heldRows, pacedRows, keyRows, bulkRows, adminRows, userRows, lastRows)
}

// eachFault runs the columns at the same time, whatever -parallel says: they mostly wait. The two tests take turns, because 40 nodes
// at once starve each other on two processors.
func eachFault(t *testing.T, column func(*testing.T, fault)) {
	tier.Heavy(t)
	var columns sync.WaitGroup
	for _, f := range faults {
		columns.Go(func() { t.Run(f.name, func(t *testing.T) { column(t, f) }) })
	}
	columns.Wait()
}

// The commands that leave the members as they are share one cluster of three nodes, and one fault that never ends.
func TestCommands(t *testing.T) {
	eachFault(t, func(t *testing.T, f fault) {
		c := newCluster(t, f, "", "", "")
		setup := &cell{T: t, cluster: c}
		prepareData(setup)

		var running sync.WaitGroup
		defer running.Wait()
		faulted := make(chan struct{})
		release := sync.OnceFunc(func() { close(faulted) })
		defer release()
		c.begin(t, heldRows, &running, faulted)
		c.begin(t, pacedRows, &running, faulted)
		c.inject(t)
		release()

		c.awaitNotice(t)
		setup.setProperties("late", client.Properties{"ttl": "7h"}) // a cut-off node never hears of this bucket
		setup.becomes("the ttl at n3", "7h0m0s", func() any {
			return ask(setup, connect(t, client.Options{}, c.urls[2]).Bucket("late").Properties)["ttl"]
		})
		var g errgroup.Group
		g.SetLimit(atOnce)
		for _, r := range slices.Concat(bulkRows, keyRows, adminRows, userRows) {
			g.Go(func() error { c.run(t, r, nil); return nil })
		}
		_ = g.Wait() // rows report through t
		running.Wait()
		for _, r := range lastRows {
			c.run(t, r, nil)
		}
	})
}

// begin starts rows that run while the fault begins. It returns when each of them waits for the fault, or has ended.
func (c *cluster) begin(t *testing.T, rows []row, running *sync.WaitGroup, faulted <-chan struct{}) {
	var starting sync.WaitGroup
	for _, r := range rows {
		starting.Add(1)
		started := sync.OnceFunc(starting.Done)
		running.Go(func() {
			defer started()
			c.run(t, r, func(*testing.T) {
				started()
				<-faulted
			})
		})
	}
	starting.Wait()
}

// A cluster makes one change at a time, and a member that is away holds the change up. So these rows take turns, and the cluster
// recovers before each. The five members of the region home keep their majority when a row stops another one beside n1.
func TestChangesOfMembers(t *testing.T) {
	eachFault(t, func(t *testing.T, f fault) {
		c := newCluster(t, f, "home", "home", "home", "home", "far", "home")
		for _, r := range memberRows {
			test := r.test
			r.test = func(x *cell) {
				c.heal(x.T)
				c.awaitCalm(x.T)
				test(x)
			}
			c.run(t, r, c.inject)
		}
	})
}
