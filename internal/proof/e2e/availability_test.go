package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/internal/proof/testlab"
)

// outage is a column of the table in docs/availability.md. The nodes from n1 on stay reachable.
type outage struct {
	nodes, reachable int
	orders           []string // for the laboratory
}

var outages = map[string]outage{
	"one of three down":        {3, 2, []string{"nodes/n3/kill"}},
	"two of five down":         {5, 3, []string{"nodes/n4/kill", "nodes/n5/kill"}},
	"small side: two of five":  {5, 2, []string{"cut?from=n1,n2"}},
	"small side: one of three": {3, 1, []string{"cut?from=n1"}},
}

// primariesNeeded translates the words of a cell. No key has four primaries.
var primariesNeeded = map[string]int{"yes": 0, "with 1": 1, "with 2": 2, "no": 4}

// outageBuckets are the buckets beside "siblings", which has the defaults.
var outageBuckets = map[string]client.Properties{
	"lww": {"conflict": "lww"}, "strong": {"consistency": "strong"},
	"counter": {"type": "counter"}, "set": {"type": "set"}, "document": {"type": "document"},
}

// tableCell is what the table says of one operation in one bucket.
type tableCell struct{ bucket, operation, says string }

// availabilityTable returns the cells of each column.
func availabilityTable(t *testing.T) map[string][]tableCell {
	page, err := os.ReadFile("../../../docs/availability.md")
	if err != nil {
		t.Fatal(err)
	}
	_, table, _ := strings.Cut(strings.ReplaceAll(string(page), "`", ""), "\n| bucket | operation ")
	table, _, _ = strings.Cut(table, "\n\n")
	var rows [][]string
	for line := range strings.Lines(table) {
		rows = append(rows, strings.Split(strings.Trim(line, "| \n"), " | "))
	}
	if len(rows) < 3 || !slices.Equal(slices.Sorted(slices.Values(rows[0])), slices.Sorted(maps.Keys(outages))) {
		t.Fatalf("the manual has no table with a column for each outage: %q", rows)
	}
	columns := map[string][]tableCell{}
	for _, row := range rows[2:] {
		if len(row) != 2+len(outages) {
			t.Fatalf("the row %q has not one cell for each outage", row)
		}
		for bucket := range strings.SplitSeq(strings.Replace(row[0], "typed", "counter, set, document", 1), ", ") {
			for operation := range strings.SplitSeq(row[1], "; ") {
				if bucket == "counter" && operation == "remove" { // a counter has no parts
					continue
				}
				for i, column := range rows[0] {
					columns[column] = append(columns[column], tableCell{bucket, operation, row[2+i]})
				}
			}
		}
	}
	return columns
}

func TestAvailabilityTableCanBeRun(t *testing.T) {
	unused := maps.Clone(tableOperations)
	for _, cells := range availabilityTable(t) {
		for _, c := range cells {
			_, hasOperation := tableOperations[c.operation]
			_, hasWord := primariesNeeded[c.says]
			if !hasOperation || !hasWord || outageBuckets[c.bucket] == nil && c.bucket != "siblings" {
				t.Errorf("the test does not know a part of %q", c)
			}
			delete(unused, c.operation)
		}
	}
	for operation := range unused {
		t.Errorf("the table lacks %q", operation)
	}
}

// Each cell runs with curl and with the Go client, on a key of its own for each set of primaries that n1 reaches.
func TestAvailabilityTable(t *testing.T) {
	heavy(t)
	need(t, "curl", installed("curl"))
	for column, cells := range availabilityTable(t) {
		t.Run(column, func(t *testing.T) {
			c := startOutageCluster(t, outages[column])
			var trials []*cellTrial
			for i, cell := range cells {
				for tool := range tableTools {
					for key, primaries := range c.placedKeys(cell.bucket, fmt.Sprint(tool, i)) {
						trials = append(trials, &cellTrial{tableCell: cell, tool: tool, key: key, primaries: primaries})
					}
				}
			}
			eachTrial(t, trials, c.prepare)
			c.beginOutage()
			eachTrial(t, trials, c.judge)
			t.Logf("%d requests", len(trials))
		})
	}
}

// cellTrial is one request for a cell.
type cellTrial struct {
	tableCell
	tool, key string
	primaries []string       // that are reachable
	before    client.Written // the write before the outage
}

func eachTrial(t *testing.T, trials []*cellTrial, do func(*cellTrial) error) {
	var group errgroup.Group
	group.SetLimit(4)
	for _, x := range trials {
		group.Go(func() error {
			err := do(x)
			if err != nil {
				t.Errorf("%s, %s, by %s, with the primaries %v: %v", x.bucket, x.operation, x.tool, x.primaries, err)
			}
			return err
		})
	}
	if group.Wait() != nil {
		t.FailNow()
	}
}

// outageCluster is a cluster with a bucket of each kind. Requests go to n1.
type outageCluster struct {
	*testlab.Cluster
	outage
	t             *testing.T
	url           string
	once, patient *client.Client
	placements    int // how many different sets of reachable primaries the keys have
}

func startOutageCluster(t *testing.T, o outage) *outageCluster {
	c := &outageCluster{Cluster: testlab.Start(t, binary, make([]string, o.nodes), "--partitions=64"), outage: o, t: t}
	c.url = c.Nodes[0].URL("")
	c.once, c.patient = c.connect(c.url, 1), c.connect(c.url, 20)
	c.awaitMembers(o.nodes)
	for name, properties := range outageBuckets {
		poll.Ready(t, time.Minute, "all nodes know the bucket "+name, func() bool {
			everywhere, err := c.once.Bucket(name).SetProperties(t.Context(), properties)
			return everywhere && err == nil
		})
	}
	c.awaitMembers(o.nodes)
	sets, sizes := map[string]bool{}, map[int]bool{}
	for i := range 1000 {
		primaries := c.reachablePrimaries("siblings", fmt.Sprint(i))
		sets[fmt.Sprint(primaries)], sizes[len(primaries)] = true, true
	}
	for size := max(3-(o.nodes-o.reachable), 0); size <= min(3, o.reachable); size++ {
		if !sizes[size] {
			t.Fatalf("no key has %d reachable primaries: %v", size, sets)
		}
	}
	c.placements = len(sets)
	return c
}

func (c *outageCluster) connect(url string, tries int) *client.Client {
	node, err := client.New([]string{url}, client.Options{Tries: tries})
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(node.Close)
	return node
}

// awaitMembers waits until each of the first nodes is ready, and sees just so many members alive.
func (c *outageCluster) awaitMembers(count int) {
	for _, n := range c.Nodes[:count] {
		node, ctx := c.connect(n.URL(""), 1), c.t.Context()
		poll.Ready(c.t, 2*time.Minute, fmt.Sprint(n.Name, " sees ", count, " members"), func() error {
			members, err := node.Members(ctx)
			if alive := slices.DeleteFunc(members, func(m client.Member) bool { return !m.IsMember() || !m.Alive }); len(alive) != count {
				return errors.Join(err, fmt.Errorf("it sees %d", len(alive)))
			}
			change, err := node.Transfers(ctx)
			if change.Changing {
				return errors.New("the layout changes")
			}
			return errors.Join(err, node.Ready(ctx))
		})
	}
}

func (c *outageCluster) beginOutage() {
	for _, order := range c.orders {
		c.Order(c.t, order)
	}
	c.awaitMembers(c.reachable)
}

// reachablePrimaries returns the sorted names of the key's primaries that n1 reaches during the outage.
func (c *outageCluster) reachablePrimaries(bucket, key string) (names []string) {
	var ring struct {
		Writes []struct{ Primaries []string }
	}
	body := expect(c.t, http.StatusOK, http.MethodGet, c.url+"/cluster/ring/"+bucket+"/"+key, "")
	if err := json.Unmarshal([]byte(body), &ring); err != nil || len(ring.Writes) == 0 || len(ring.Writes[0].Primaries) != 3 {
		c.t.Fatalf("%v: %s", err, body)
	}
	for _, n := range c.Nodes[:c.reachable] {
		if slices.Contains(ring.Writes[0].Primaries, n.Name) {
			names = append(names, n.Name)
		}
	}
	return names
}

// placedKeys returns a key for each set of reachable primaries, with that set.
func (c *outageCluster) placedKeys(bucket, prefix string) map[string][]string {
	keys, seen := map[string][]string{}, map[string]bool{}
	for i := 0; len(keys) < c.placements; i++ {
		key := fmt.Sprint(prefix, "-", i)
		if primaries := c.reachablePrimaries(bucket, key); !seen[fmt.Sprint(primaries)] {
			keys[key], seen[fmt.Sprint(primaries)] = primaries, true
		}
	}
	return keys
}

// prepare writes the key to all of its primaries.
func (c *outageCluster) prepare(x *cellTrial) error {
	if tableOperations[x.operation].absent {
		return nil
	}
	opt := client.Write{W: "all", Strict: true, ReturnBody: true}
	if x.bucket == "strong" {
		opt = client.Write{}
	}
	w, err := c.patient.Bucket(x.bucket).Put(c.t.Context(), x.key, []byte(valueForBucket(x.bucket, 1)), opt)
	if err == nil {
		x.before = *w
	}
	return err
}

// judge sends the request once, and compares its status with the cell.
func (c *outageCluster) judge(x *cellTrial) error {
	op := tableOperations[x.operation]
	status, text := tableTools[x.tool](c, op, x)
	right := status/100 == 2
	switch {
	case len(x.primaries) < primariesNeeded[x.says]:
		right = status == http.StatusServiceUnavailable
	case op.absent && op.verb == "GET":
		right = status == http.StatusNotFound
	}
	if !right {
		return fmt.Errorf("the table says %q, and the answer is %d %.300s", x.says, status, text)
	}
	return nil
}
