package workload

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/checker"
)

// Look asks every node what it holds as a whole, without reading a key.
func (o Options) Look(client *http.Client) ([]checker.Node, error) {
	var nodes []checker.Node
	for _, n := range o.nodes() {
		var doc struct{ Hints int }
		x := checker.Node{Name: n.Name}
		if err := errors.Join(fetch(client, n.URL()+"/cluster/handoff", &doc), fetch(client, n.URL()+"/cluster/digest", &x.Digests)); err != nil {
			return nil, fmt.Errorf("%s: %w", n.Name, err)
		}
		x.Hints = doc.Hints
		nodes = append(nodes, x)
	}
	return nodes, nil
}

// Conclude writes into the history what is left of every key: a read of all replicas, and what each member holds; and
// checks that a listing names the keys that live, and no other. What cannot be asked is a breach. For who does
// not answer it waits, a minute for a key and three in all.
func (c *Workload) Conclude(client *http.Client) {
	h := c.history
	h.Final.Keys = map[string]checker.FinalKey{}
	live := map[string]map[string]bool{}
	nodes := c.opt.nodes()
	for i, at := range c.Places() {
		bucket, key := at[0], at[1]
		name := checker.KeyName(bucket, key)
		k, err := c.conclude(client, nodes[i%len(nodes)].URL(), bucket, key)
		if err != nil {
			h.Breach(name, err.Error())
			k.Unknown = true
		}
		h.Final.Keys[name] = k
		if live[bucket] == nil {
			live[bucket] = map[string]bool{}
		}
		// A typed key that is deleted but for a stranded attempt keeps that attempt's sibling, and a listing may name it.
		holdsValue := func(r checker.Replica) bool { return r.Digest != "" && !r.Dead }
		stranded := c.opt.typeOf(bucket) != "" && slices.ContainsFunc(k.Replicas, holdsValue)
		if alive := len(k.Values) > 0 || k.Empty; alive || stranded {
			live[bucket][key] = alive
		}
	}
	for bucket, keys := range live {
		if err := c.list(client, bucket, keys); err != nil {
			h.Breach(bucket, err.Error())
		}
	}
	c.concludeStrong(client)
	c.concludeFollowers(client)
}

// errUnheard is wrapped by errors that say only that somebody does not answer now.
var errUnheard = errors.New("not all could be asked")

// errReaping is wrapped by errors that say only that some hold a tombstone still, and others nothing any more; or that some have shortened the
// clock of the same siblings already.
var errReaping = errors.New("a key is being reaped")

// errHealing is wrapped by errors that say only that a copy is damaged. Who finds it by reading has it healed.
var errHealing = errors.New("a copy is being healed")

// Where packets are lost, a node may be taken for dead at any moment, and a read of all replicas is refused then.
const (
	askAgainFor   = time.Minute
	askAgainPause = 500 * time.Millisecond
	askAgainInAll = 3 * time.Minute
)

// patiently repeats what failed because somebody did not answer, or something was being reaped or healed, and nothing else.
func (c *Workload) patiently(ask func() error) error {
	begin := time.Now()
	for {
		err := ask()
		if !errors.Is(err, errUnheard) && !errors.Is(err, errReaping) && !errors.Is(err, errHealing) {
			return err
		}
		if waited := time.Since(begin); waited > askAgainFor || c.waited+waited > askAgainInAll {
			c.waited += waited
			return err
		}
		time.Sleep(askAgainPause)
	}
}

// Abandon writes into the history that nobody knows what is left of the keys.
func (c *Workload) Abandon() {
	c.history.Final.Keys = map[string]checker.FinalKey{}
	for _, at := range c.Places() {
		c.history.Final.Keys[checker.KeyName(at[0], at[1])] = checker.FinalKey{Unknown: true}
	}
}

func (c *Workload) conclude(client *http.Client, base, bucket, key string) (k checker.FinalKey, err error) {
	err = c.patiently(func() error {
		k, err = c.concludeNow(client, base, bucket, key)
		return err
	})
	return k, err
}

func (c *Workload) concludeNow(client *http.Client, base, bucket, key string) (checker.FinalKey, error) {
	k, err := Inspect(client, base, bucket, key)
	a, readErr := exchange(client, request{method: "GET", path: base + "/kv/" + bucket + "/" + key + "?r=all&timeout=20s"})
	if readErr == nil && a.status != 200 && a.status != 300 && a.status != 404 {
		readErr = fmt.Errorf("cannot be read from all: %w", refusal(a))
	}
	if readErr == nil {
		k.Values, k.Dots, readErr = a.live(c.opt.typeOf(bucket))
		k.Empty = a.status == http.StatusOK && len(k.Values) == 0
	}
	return k, errors.Join(err, readErr)
}

// Inspect asks a node what each member holds of a key. It fails also when the replicas differ.
func Inspect(client *http.Client, base, bucket, key string) (k checker.FinalKey, err error) {
	var doc struct {
		Agree    bool
		Replicas []struct {
			Node, Role, Error string
			Copy, Hint        *struct {
				Found, Damaged, Deleted bool
				Digest                  string
				Siblings                json.RawMessage
			}
		}
	}
	if err := fetch(client, base+"/cluster/explain/"+bucket+"/"+key, &doc); err != nil {
		return k, err
	}
	unheard := ""
	siblings := map[string]bool{} // what primaries hold
	for _, r := range doc.Replicas {
		if r.Role == "primary" && r.Error != "" {
			unheard = r.Node + ": " + r.Error
		}
		x := checker.Replica{Node: r.Node, Primary: r.Role == "primary", Hint: r.Hint != nil}
		if r.Copy != nil {
			x.Digest, x.Damaged, x.Dead = r.Copy.Digest, r.Copy.Damaged, r.Copy.Found && r.Copy.Deleted
		}
		if x.Primary && r.Copy != nil {
			siblings[string(r.Copy.Siblings)] = true
		}
		k.Replicas = append(k.Replicas, x)
	}
	switch {
	case unheard != "":
		err = fmt.Errorf("%w: %s", errUnheard, unheard)
	case slices.ContainsFunc(k.Replicas, func(r checker.Replica) bool { return r.Primary && r.Damaged }):
		err = fmt.Errorf("%w: %+v", errHealing, k.Replicas)
	case !doc.Agree && !slices.ContainsFunc(k.Replicas, func(r checker.Replica) bool { return r.Primary && r.Digest != "" && !r.Dead }):
		err = fmt.Errorf("%w: %+v", errReaping, k.Replicas)
	case !doc.Agree && len(siblings) == 1 && !siblings[""]:
		err = fmt.Errorf("%w: %+v", errReaping, k.Replicas)
	case !doc.Agree:
		err = fmt.Errorf("the replicas differ: %+v", k.Replicas)
	}
	return k, err
}

// list checks the listing of a bucket. It must name the keys that are true in live, and may name those that are false.
func (c *Workload) list(client *http.Client, bucket string, live map[string]bool) error {
	var names []string
	for page := "?limit=1000"; page != ""; {
		var doc struct {
			Keys []string
			Next string
		}
		page = c.opt.nodes()[0].URL() + "/kv/" + bucket + page
		if err := c.patiently(func() error { return fetch(client, page, &doc) }); err != nil {
			return err
		}
		names = append(names, doc.Keys...)
		if page = ""; doc.Next != "" {
			page = "?limit=1000&after=" + url.QueryEscape(doc.Next)
		}
	}
	optional := func(key string) bool { alive, known := live[key]; return known && !alive }
	names = slices.DeleteFunc(names, optional)
	if want := slices.DeleteFunc(slices.Sorted(maps.Keys(live)), optional); !slices.Equal(names, want) {
		return fmt.Errorf("the listing names %q, alive are %q", names, want)
	}
	return nil
}

// refusal is the error of an answer that is none.
func refusal(a answer) error {
	if a.status == http.StatusServiceUnavailable || a.status == http.StatusGatewayTimeout {
		return fmt.Errorf("%w: %d %s", errUnheard, a.status, a.body)
	}
	return fmt.Errorf("%d %s", a.status, a.body)
}

func fetch(client *http.Client, address string, into any) error {
	a, err := exchange(client, request{method: "GET", path: address})
	if err == nil && a.status != http.StatusOK {
		err = fmt.Errorf("%s: %w", address, refusal(a))
	}
	if err != nil {
		return err
	}
	return json.Unmarshal([]byte(a.body), into)
}
