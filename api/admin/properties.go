package admin

import (
	"cmp"
	"encoding/json"
	"fmt"
	"time"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/internal/catalog/buckets"
	"github.com/dunlindb/dunlin/internal/model/quorum"
)

// propertiesJSON are the properties as GET shows them and PUT accepts them. If the bucket has no R or W, the node's default is shown.
type propertiesJSON struct {
	Bucket string `json:"bucket"`
	N      int    `json:"n"`
	// ReadN is the old n, which reads use while n is being changed.
	ReadN       int     `json:"n_of_reads,omitempty"`
	R           string  `json:"r"`
	W           string  `json:"w"`
	Conflict    string  `json:"conflict"`
	TTL         *string `json:"ttl"`              // null: values do not expire
	Sloppy      *bool   `json:"sloppy,omitempty"` // only false is shown: older nodes refuse the name when a client sends it back
	Session     bool    `json:"session,omitempty"`
	Type        string  `json:"type,omitempty"`
	Changes     string  `json:"changes,omitempty"`
	Consistency string  `json:"consistency,omitempty"`
	MaxSize     string  `json:"max_size,omitempty"`
	// Usage is shown only on request, because clients send the properties back.
	Usage *usageJSON `json:"usage,omitempty"`
	// Missing, in a 202, names the members that have not confirmed the change yet. Members that are down count only for a type.
	Missing []string `json:"missing,omitempty"`
	// Epoch, in a 202, is the epoch of the layout that changes n or consistency. Progress is the path to watch.
	Epoch    uint64 `json:"epoch,omitempty"`
	Progress string `json:"progress,omitempty"`
	// Cost, in a 202, says what gets worse with the new n.
	Cost string `json:"cost,omitempty"`
}

func (a *API) properties(bucket string) propertiesJSON {
	p := a.deps.Buckets.Get(bucket)
	e := a.deps.Epochs()
	shown := func(own, node string) string {
		if quorum.NamesRegions(node) && (!e.Regional() || e.Newest().Strong(bucket)) {
			node = "quorum"
		}
		return cmp.Or(own, node)
	}
	j := propertiesJSON{
		Bucket: bucket, N: e.Newest().Layout().NFor(bucket), R: shown(p.R, a.deps.R), W: shown(p.W, a.deps.W),
		Conflict: p.Conflict(), Session: p.Session, Type: string(p.Type),
	}
	if e.Newest().Strong(bucket) {
		j.Consistency, j.Conflict, j.Type = strong, buckets.Properties{}.Conflict(), ""
	}
	if now := e.Reading().Layout().NFor(bucket); now != j.N {
		j.ReadN = now
	}
	if p.Strict {
		j.Sloppy = new(false)
	}
	if p.MaxSize > 0 {
		j.MaxSize = SizeText(p.MaxSize)
	}
	if p.Changes > 0 {
		j.Changes = p.Changes.String()
	}
	if p.TTL > 0 {
		ttl := p.TTL.String()
		j.TTL = &ttl
	}
	return j
}

// maxN is the highest number of replicas that a key may have.
const maxN = 15

// placement holds the properties of a PUT that are part of the layout.
type placement struct {
	n      *int // nil: not named
	strong bool // the PUT says that the bucket is strong
}

// parsePatch reads the JSON object of a PUT. null sets a property back to its default.
func (a *API) parsePatch(body []byte, bucket string) (c buckets.Patch, to placement, p *web.Problem) {
	newest := a.deps.Epochs().Newest()
	l := newest.Layout()
	fields := map[string]json.RawMessage{}
	if p := web.ParseObject("the body", body, func(name string, value json.RawMessage) *web.Problem {
		if _, twice := fields[name]; twice {
			return web.BadParameter(name, "property "+name+" is given twice")
		}
		fields[name] = value
		return nil
	}); p != nil {
		if p.Parameter == "" {
			p.Detail += `; send one such as {"ttl":"24h"}`
		}
		return c, to, p
	}
	replicas := a.inAllRegions(l.NFor(bucket))
	if value, named := fields["n"]; named {
		if to.n, p = numberOfReplicas(value, l.N); p != nil {
			return c, to, p
		}
		replicas = a.inAllRegions(*to.n)
	}
	var sloppy *bool // nil: not named, or null
	for name, value := range fields {
		var p *web.Problem
		switch name {
		case "r":
			c.R, p = quorumProperty(name, value, replicas)
		case "w":
			c.W, p = quorumProperty(name, value, replicas)
		case "conflict":
			c.Conflict, p = textProperty(name, value)
		case "type":
			c.Type, p = textProperty(name, value)
		case "ttl":
			c.TTL, p = durationProperty(name, value, buckets.MinTTL, buckets.MaxTTL)
		case "changes":
			c.Changes, p = durationProperty(name, value, buckets.MinChanges, buckets.MaxChanges)
		case "max_size":
			c.MaxSize, p = sizeProperty(name, value)
		case "session":
			c.Session = new(bool)
			if err := json.Unmarshal(value, c.Session); err != nil { // null: the default, which is false
				p = web.BadParameter(name, "session is true or false")
			}
		case "sloppy":
			if err := json.Unmarshal(value, &sloppy); err != nil {
				p = web.BadParameter(name, "sloppy is true or false")
			}
			c.Strict = new(sloppy != nil && !*sloppy)
		case "consistency":
			to.strong, p = consistencyProperty(value, newest.Strong(bucket))
		case "n":
		case "bucket":
			var s *string
			if s, p = textProperty(name, value); p == nil && *s != bucket {
				p = web.BadParameter(name, "the body names another bucket than the path")
			}
		default:
			p = web.BadParameter(web.Shorten(name), fmt.Sprintf("unknown property %q; there are r, w, sloppy, consistency, conflict, type, ttl, max_size, changes, session and n", web.Shorten(name)))
		}
		if p != nil {
			return c, to, p
		}
	}
	switch {
	case sloppy != nil && *sloppy && (to.strong || newest.Strong(bucket)):
		p = web.BadParameter("sloppy", `a strong bucket uses no fallbacks, so it cannot have sloppy=true; send "sloppy":null`)
	case newest.Strong(bucket):
		p = fitsStrong(c, buckets.Properties{}) // it ignores what was set while it became strong
	case to.strong:
		p = fitsStrong(c, a.deps.Buckets.Get(bucket))
	case to.n != nil:
		p = a.fitsN(bucket, c, *to.n)
	}
	return c, to, p
}

// inAllRegions returns the replicas of a key of which each region holds n.
func (a *API) inAllRegions(n int) web.Replicas {
	e := a.deps.Epochs()
	return web.Replicas{N: n * len(e.Newest().Regions()), Regional: e.Regional()}
}

// fitsN refuses an n that is less than the bucket's r or w after the change.
func (a *API) fitsN(bucket string, c buckets.Patch, n int) *web.Problem {
	now := a.deps.Buckets.Get(bucket)
	for _, x := range []struct {
		name, now, node string
		then            *string
	}{{"r", now.R, a.deps.R, c.R}, {"w", now.W, a.deps.W, c.W}} {
		s, whose := x.now, "the bucket's"
		if x.then != nil {
			s = *x.then
		}
		if s == "" {
			s, whose = x.node, "this node's default"
		}
		if _, err := a.inAllRegions(n).ParseQuorum(x.name, s); err != nil {
			return web.BadParameter("n", fmt.Sprintf("n=%d is less than %s=%s, which is %s; set %s in the same request", n, x.name, s, whose, x.name))
		}
	}
	return nil
}

func textProperty(name string, value json.RawMessage) (*string, *web.Problem) {
	var s *string
	if err := json.Unmarshal(value, &s); err != nil {
		return nil, web.BadParameter(name, name+" is not a string")
	}
	if s == nil {
		s = new(string)
	}
	return s, nil
}

// quorumProperty reads r or w, which may be a string or a JSON number.
func quorumProperty(name string, value json.RawMessage, n web.Replicas) (*string, *web.Problem) {
	var s *string
	var k int
	if json.Unmarshal(value, &k) == nil && string(value) != "null" {
		s = new(fmt.Sprint(k))
	} else {
		var p *web.Problem
		if s, p = textProperty(name, value); p != nil {
			return nil, web.BadParameter(name, name+" is neither a number nor "+n.Words(name))
		}
	}
	if *s == "" {
		return s, nil
	}
	if _, err := n.ParseQuorum(name, *s); err != nil {
		return nil, web.BadParameter(name, name+"="+err.Error())
	}
	return s, nil
}

func durationProperty(name string, value json.RawMessage, least, most time.Duration) (*time.Duration, *web.Problem) {
	s, p := textProperty(name, value)
	if p != nil {
		return nil, web.BadParameter(name, name+" is not a string such as 30s or 24h")
	}
	if *s == "" || *s == "none" {
		return new(time.Duration), nil
	}
	d, p := web.Query{{Name: name, Value: *s}}.Duration(name, 0, least, most)
	return &d, p
}

// numberOfReplicas reads n. null stands for the cluster's n.
func numberOfReplicas(value json.RawMessage, n int) (*int, *web.Problem) {
	var k *int
	if err := json.Unmarshal(value, &k); err != nil {
		return nil, web.BadParameter("n", "n is not a number; write it without quotes, as in {\"n\":3}")
	}
	if k == nil {
		return &n, nil
	}
	if *k < 1 || *k > maxN {
		return nil, web.BadParameter("n", fmt.Sprintf("n=%d is out of range: use 1 to %d", *k, maxN))
	}
	return k, nil
}
