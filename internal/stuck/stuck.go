// Package stuck ends a command's wait for work that needs a member which is down.
//
// It knows the cluster through package client only, and owns no goroutine.
package stuck

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/dunlindb/dunlin/client"
)

// grace is how long work may wait for a member that counts as dead. Gossip corrects a false verdict sooner.
const grace = 5 * time.Second

var remark = regexp.MustCompile(` \([^)]*\)`)

// Cluster lists the members, dead ones too.
type Cluster interface {
	Members(context.Context) ([]client.Member, error)
}

// Detector follows one piece of work. The caller gives it each report of progress. The zero value is ready for use.
type Detector struct {
	since    time.Time // the first of the reports in a row that waited for a dead member; zero: the latest one did not
	compared int64     // keys, in the latest report of a repair
}

// Change returns an error that names the dead members for which a change of the layout has been waiting.
func (d *Detector) Change(ctx context.Context, c Cluster, t client.Transfers) error {
	var names []string
	if len(t.WaitingFor) > 0 { // the first line is the present step: "to read by the new epoch: n1 (a remark), n2"
		_, list, _ := strings.Cut(t.WaitingFor[0], ": ")
		names = strings.Split(remark.ReplaceAllString(list, ""), ", ")
	}
	return d.check(ctx, c, names)
}

// Repair returns an error that names the dead members for which a repair has been waiting, once it has nothing else to do.
func (d *Detector) Repair(ctx context.Context, c Cluster, r client.Repair) error {
	if r.KeysCompared != d.compared || r.State != "running" {
		d.compared, d.since = r.KeysCompared, time.Time{}
	}
	return d.check(ctx, c, r.WaitingFor)
}

func (d *Detector) check(ctx context.Context, c Cluster, awaited []string) error {
	var members []client.Member
	if len(awaited) > 0 {
		members, _ = c.Members(ctx) // if no node answers, the caller's next request fails, too
	}
	var dead []string
	for _, name := range awaited {
		// While a member is replaced, a dead node and a live one have its name.
		has := func(alive bool) bool {
			return slices.ContainsFunc(members, func(m client.Member) bool { return m.Name == name && m.Alive == alive })
		}
		if has(false) && !has(true) {
			dead = append(dead, name)
		}
	}
	switch {
	case len(dead) == 0:
		d.since = time.Time{}
	case d.since.IsZero():
		d.since = time.Now()
	case time.Since(d.since) >= grace && len(dead) == 1:
		return fmt.Errorf("it waits for %s, which is down", dead[0])
	case time.Since(d.since) >= grace:
		return fmt.Errorf("it waits for %s, which are down", strings.Join(dead, ", "))
	}
	return nil
}
