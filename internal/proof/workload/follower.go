package workload

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/checker"
)

// keepChanges is the property of a followed bucket. Nothing is trimmed during a run.
const keepChanges = `"changes":"720h"`

// follower reads the changes of one bucket, through any node of its region. The checker rebuilds its copy from the pages.
type follower struct {
	*Workload
	bucket string
	rnd    *rand.Rand
	http   *http.Client
	region string // empty: any node
	cursor string
	// forgetful followers drop their cursor now and then, so that listings meet the faults, too.
	forgetful bool
}

// AllBuckets names the buckets that the clients use.
func (o Options) AllBuckets() []string {
	all := o.buckets()
	if o.StrongClients > 0 {
		all = append(all, o.StrongBucket())
	}
	if o.TypedClients > 0 {
		for _, t := range typeNames {
			all = append(all, o.Bucket+"-"+t)
		}
	}
	return all
}

// addChanges adds the property changes to the JSON properties of the followed buckets.
func (o Options) addChanges(properties map[string]string) {
	for _, bucket := range o.Followed {
		if others, ok := strings.CutSuffix(properties[bucket], "}"); ok {
			properties[bucket] = others + "," + keepChanges + "}"
		} else {
			properties[bucket] = "{" + keepChanges + "}"
		}
	}
}

// startFollowers runs a follower for each followed bucket until ctx ends.
func (c *Workload) startFollowers(ctx context.Context) {
	for i, bucket := range c.opt.Followed {
		f := &follower{Workload: c, bucket: bucket, http: c.opt.Client(i % c.opt.Clients)}
		f.rnd = rand.New(rand.NewPCG(c.opt.Seed, 5<<40+uint64(i)))
		f.forgetful = f.rnd.IntN(4) == 0
		c.followers = append(c.followers, f)
		c.wg.Go(func() {
			defer f.http.CloseIdleConnections()
			for ctx.Err() == nil {
				select {
				case <-time.After(f.step()):
				case <-ctx.Done():
				}
			}
		})
	}
}

// step asks for a page, and returns the pause before the next one. A long pause lets members go and tombstones be reaped.
func (f *follower) step() (pause time.Duration) {
	if f.forgetful && f.rnd.IntN(15) == 0 {
		f.cursor = ""
	}
	query := fmt.Sprintf("&timeout=%s&limit=%d", f.opt.Timeout, []int{3, 20, 1000, 1000}[f.rnd.IntN(4)])
	if f.rnd.IntN(3) == 0 {
		query += "&wait=1s"
	}
	pause = time.Duration(f.rnd.Float64() * 2 * float64(f.opt.FollowPause))
	switch more, _ := f.ask(f.pick(f.opt.nodes()), query, false); {
	case more:
		return pause / 10
	case f.rnd.IntN(20) == 0:
		return 10 * pause
	}
	return pause
}

// pick returns one of the nodes. The follower stays in its region while that has one of them, unless the bucket is strong.
func (f *follower) pick(nodes []Node) Node {
	if near := slices.DeleteFunc(slices.Clone(nodes), func(n Node) bool { return n.Region != f.region }); len(near) > 0 {
		nodes = near
	}
	n := nodes[f.rnd.IntN(len(nodes))]
	if f.bucket != f.opt.StrongBucket() {
		f.region = n.Region
	}
	return n
}

// pageJSON is a page of changes, or a problem.
type pageJSON struct {
	Changes        []eventJSON
	Cursor, Detail string
	More, Complete bool
}

type eventJSON struct {
	Key, Value, Dot, ETag, Expires string
	Fence                          uint64
	Deleted                        bool
	Siblings, Problem              json.RawMessage
}

// ask requests a page and records it. more reports that the follower should ask again at once. The error is nil after a
// complete page. With last, the final reads are done.
func (f *follower) ask(n Node, query string, last bool) (more bool, err error) {
	p := &checker.Page{Bucket: f.bucket, Node: n.Name, Region: f.region, Start: f.Since(), First: f.cursor == ""}
	a, err := exchange(f.http, request{method: "GET", path: n.URL() + "/changes/" + f.bucket + "?cursor=" + f.cursor + query})
	p.End = f.Since()
	// A new member may not have heard of the bucket's properties yet.
	if err != nil || a.status >= 500 || a.status == http.StatusConflict && p.First {
		f.count("page failed")
		return false, fmt.Errorf("%w: %s: %d %s %v", errUnheard, n.Name, a.status, a.body, err)
	}
	var doc pageJSON
	switch err = json.Unmarshal([]byte(a.body), &doc); {
	case err != nil:
	case a.status == http.StatusGone && !p.First:
		p.StartOver = "410 " + doc.Detail
		f.count("page start-over")
	case a.status != http.StatusOK || doc.Cursor == "":
		err = refusal(a)
	default:
		p.Events, err = f.eventsOf(doc.Changes)
		p.Complete, p.Last = doc.Complete, doc.Complete && last
		f.count(map[bool]string{true: "page complete", false: "page partial"}[p.Complete])
	}
	if err != nil {
		f.history.Breach(f.bucket, fmt.Sprintf("%s answered a follower at %v: %v", n.Name, p.End, err))
		return false, err
	}
	f.history.RecordPage(p)
	if f.cursor = doc.Cursor; p.Complete {
		return false, nil
	}
	return doc.More || p.StartOver != "", fmt.Errorf("%w: %s has no complete page: %.300s", errUnheard, n.Name, a.body)
}

// eventsOf reads events like the answers to a GET.
func (f *follower) eventsOf(list []eventJSON) (events []checker.Event, err error) {
	for _, j := range list {
		a := answer{status: http.StatusOK, body: j.Value, header: http.Header{}}
		a.header.Set("Dunlin-Dot", j.Dot)
		a.header.Set("ETag", j.ETag)
		a.header.Set("Dunlin-Fence", fmt.Sprint(j.Fence))
		switch {
		case j.Problem != nil:
			return nil, fmt.Errorf("%s: %s", j.Key, j.Problem)
		case j.Deleted:
			a.status = http.StatusNotFound
		case j.Siblings != nil:
			a.status, a.body = http.StatusMultipleChoices, `{"siblings":`+string(j.Siblings)+"}"
		}
		e := checker.Event{Key: j.Key, Found: !j.Deleted, Expiry: j.Expires != ""}
		if f.bucket == f.opt.StrongBucket() {
			e.Strong = new(checker.StrongSeen)
			*e.Strong, err = a.strongSeen(&checker.StrongOp{Kind: checker.Get})
		} else {
			e.Got, e.Dots, err = a.live(f.opt.typeOf(f.bucket))
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", j.Key, err)
		}
		events = append(events, e)
	}
	return events, nil
}

// maxLastPages bounds the pages that follow each other at once in the end.
const maxLastPages = 1000

// concludeFollowers lets each follower read on until a page is complete. It asks only nodes that hold copies, since a region
// without any has no feed.
func (c *Workload) concludeFollowers(client *http.Client) {
	holds := map[string]bool{}
	for _, n := range c.history.Final.Nodes {
		holds[n.Name] = len(n.Digests) > 0
	}
	nodes := slices.DeleteFunc(c.opt.nodes(), func(n Node) bool { return !holds[n.Name] })
	for _, f := range c.followers {
		f.http = client
		err := c.patiently(func() (err error) {
			for i, more := 0, true; more && i < maxLastPages; i++ {
				more, err = f.ask(f.pick(nodes), "&limit=200", true)
			}
			return err
		})
		if err != nil {
			c.history.Breach(f.bucket, "the follower does not catch up: "+err.Error())
		}
	}
}
