package api

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/coordinator"
	"github.com/dunlindb/dunlin/internal/access"
	"github.com/dunlindb/dunlin/internal/buckets"
	"github.com/dunlindb/dunlin/ring"
)

// propertiesJSON are the properties as GET shows them and PUT accepts them. If the bucket has no R or W, the node's default is shown.
type propertiesJSON struct {
	Bucket string `json:"bucket"`
	N      int    `json:"n"`
	// ReadN is the old n, which reads use while n is being changed.
	ReadN    int     `json:"n_of_reads,omitempty"`
	R        string  `json:"r"`
	W        string  `json:"w"`
	Conflict string  `json:"conflict"`
	TTL      *string `json:"ttl"` // null: values do not expire
	Session  bool    `json:"session,omitempty"`
	// Missing, of an answer 202: the live members that have not confirmed the change yet.
	Missing []string `json:"missing,omitempty"`
	// Epoch and Progress, of an answer 202: n was changed with this epoch of the layout.
	Epoch    uint64 `json:"epoch,omitempty"`
	Progress string `json:"progress,omitempty"`
	// Cost, of an answer 202 to a new n, says in words what is worse with the new n.
	Cost string `json:"cost,omitempty"`
}

func (a *api) properties(bucket string) propertiesJSON {
	p := a.deps.Buckets.Get(bucket)
	e := a.epochs()
	j := propertiesJSON{
		Bucket: bucket, N: e.Newest().Layout().NFor(bucket), R: cmp.Or(p.R, a.opt.R), W: cmp.Or(p.W, a.opt.W),
		Conflict: p.Conflict(), Session: p.Session,
	}
	if now := e.Reading().Layout().NFor(bucket); now != j.N {
		j.ReadN = now
	}
	if p.TTL > 0 {
		ttl := p.TTL.String()
		j.TTL = &ttl
	}
	return j
}

// listBuckets shows the buckets that have properties, or of which a live member has keys.
// A user sees those that it may read.
func (a *api) listBuckets(w http.ResponseWriter, r *http.Request, _ web.Query) *web.Problem {
	c, p := a.identify(r)
	if p != nil {
		return p
	}
	ctx, cancel := a.timeouts.Working(r.Context(), a.opt.DefaultTimeout)
	defer cancel()
	held, heard := a.deps.Buckets.Held(ctx)
	names := slices.Concat(a.deps.Buckets.Names(), held)
	slices.Sort(names)
	doc := struct {
		Buckets []propertiesJSON `json:"buckets"`
		Missing []string         `json:"missing,omitempty"` // members whose buckets may be absent
	}{Buckets: []propertiesJSON{}}
	for _, name := range slices.Compact(names) {
		if c.must(access.Read, name) != nil {
			continue
		}
		doc.Buckets = append(doc.Buckets, a.properties(name))
	}
	doc.Missing = a.namesOf(unheard(a.epochs().Reading(), heard))
	return web.WriteJSON(w, http.StatusOK, doc)
}

// unheard lists the members that were not heard. If a majority of each partition's primaries was heard, the list is empty: then
// every bucket that a quorum of replicas holds is known.
func unheard(r *ring.Ring, heard []ring.NodeID) (out []ring.NodeID) {
	known := func(id ring.NodeID) bool { return slices.Contains(heard, id) }
	for p := range r.Partitions() {
		primaries, n := r.Primaries(p), 0
		for _, id := range primaries {
			if known(id) {
				n++
			}
		}
		if n > len(primaries)/2 {
			continue
		}
		for _, m := range r.Members() {
			if !known(m.ID) {
				out = append(out, m.ID)
			}
		}
		return out
	}
	return nil
}

func (a *api) getBucket(w http.ResponseWriter, r *http.Request, _ web.Query) *web.Problem {
	bucket, p := web.BucketOf(r)
	if p != nil {
		return p
	}
	return web.WriteJSON(w, http.StatusOK, a.properties(bucket))
}

const maxProperties = 64 << 10 // bytes of a PUT of properties

// readChange reads the body of a change to a bucket, or to users, and refuses it if the right to the bucket was taken back meanwhile.
func (a *api) readChange(w http.ResponseWriter, r *http.Request, bucket string) ([]byte, *web.Problem) {
	if p := web.CheckJSONType(r); p != nil {
		return nil, p
	}
	body, p := a.timeouts.ReadBody(w, r, maxProperties)
	if p != nil {
		return nil, p
	}
	return body, a.judge(r, access.Admin, bucket)
}

func (a *api) putBucket(w http.ResponseWriter, r *http.Request, q web.Query) *web.Problem {
	bucket, p := web.BucketOf(r)
	if p != nil {
		return p
	}
	timeout, p := q.Timeout(a.opt.DefaultTimeout)
	if p != nil {
		return p
	}
	body, p := a.readChange(w, r, bucket)
	if p != nil {
		return p
	}
	patch, n, p := a.parsePatch(body, bucket)
	if p != nil {
		return p
	}
	ctx, cancel := a.timeouts.Working(r.Context(), timeout)
	defer cancel()
	epoch, cost, p := a.changeN(r.WithContext(ctx), bucket, n) // first: it may be refused, with nothing done
	if p != nil {
		return p
	}
	var missing []ring.NodeID
	if patch != (buckets.Patch{}) || epoch == 0 {
		ctx, cancel := a.timeouts.Working(r.Context(), timeout) // the change of n may have used up the first timeout
		defer cancel()
		var err error
		if missing, err = a.deps.Buckets.Set(ctx, bucket, patch); err != nil {
			return a.bucketFailure(err)
		}
	}
	j := a.properties(bucket)
	if epoch > 0 {
		if j.N != *n { // this node is not prepared for it yet
			j.N, j.ReadN = *n, j.N
		}
		j.Epoch, j.Progress, j.Cost = epoch, web.Link(r, "/cluster/transfers"), cost
		w.Header().Set("Location", j.Progress)
	}
	if len(missing) > 0 {
		j.Missing = a.namesOf(missing)
		w.Header().Set(web.HeaderMissing, strings.Join(j.Missing, ", "))
	}
	if len(missing) > 0 || epoch > 0 {
		return web.WriteJSON(w, http.StatusAccepted, j)
	}
	return web.WriteJSON(w, http.StatusOK, j)
}

// changeN asks the members to decide on a new n. It returns the epoch of the decision and the cost of the new n in words. If the
// bucket has this n already, nothing is decided and the epoch is 0. All members take part in the change, and no other one can be made
// meanwhile, so the right to the bucket is not enough.
func (a *api) changeN(r *http.Request, bucket string, n *int) (epoch uint64, cost string, p *web.Problem) {
	l := a.epochs().Newest().Layout()
	if n == nil || *n == l.NFor(bucket) {
		return 0, "", nil
	}
	if p := a.judge(r, access.Admin, access.Everything); p != nil {
		return 0, "", p.About("n")
	}
	epoch, err := a.deps.Membership.Apply(r.Context(), MemberChange{Action: "bucket", Bucket: bucket, N: *n})
	if err != nil {
		return 0, "", changeProblem(err).About("n")
	}
	return epoch, FewerReplicas("keys of this bucket", min(l.NFor(bucket), len(l.Members)), *n, len(l.Members)), nil
}

func (a *api) bucketFailure(err error) *web.Problem {
	var invalid *buckets.InvalidError
	switch {
	case errors.As(err, &invalid):
		return web.BadParameter(invalid.Property, err.Error())
	case errors.Is(err, buckets.ErrTooMany):
		return web.NewProblem(http.StatusConflict, "too-many-buckets", err.Error())
	case errors.Is(err, coordinator.ErrFull):
		p := web.NewProblem(http.StatusInsufficientStorage, "disk-full", err.Error())
		p.Outcome = coordinator.Indeterminate // n may have been changed
		return p
	}
	a.log.Error("properties or users not stored", "err", err)
	p := web.NewProblem(http.StatusInternalServerError, "internal", err.Error())
	p.Outcome = coordinator.Indeterminate
	return p
}

// parsePatch reads the JSON object of a PUT. null sets a property back to its default. If n is not named, it is nil.
func (a *api) parsePatch(body []byte, bucket string) (c buckets.Patch, n *int, p *web.Problem) {
	l := a.epochs().Newest().Layout()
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
		return c, nil, p
	}
	replicas := l.NFor(bucket)
	if value, named := fields["n"]; named {
		if n, p = numberOfReplicas(value, l.N); p != nil {
			return c, nil, p
		}
		replicas = *n
	}
	for name, value := range fields {
		var p *web.Problem
		switch name {
		case "r":
			c.R, p = quorumProperty(name, value, replicas)
		case "w":
			c.W, p = quorumProperty(name, value, replicas)
		case "conflict":
			c.Conflict, p = textProperty(name, value)
		case "ttl":
			c.TTL, p = ttlProperty(value)
		case "session":
			c.Session = new(bool)
			if err := json.Unmarshal(value, c.Session); err != nil { // null: the default, which is false
				p = web.BadParameter(name, "session is true or false")
			}
		case "n":
		case "bucket":
			var s *string
			if s, p = textProperty(name, value); p == nil && *s != bucket {
				p = web.BadParameter(name, "the body names another bucket than the path")
			}
		default:
			p = web.BadParameter(web.Shorten(name), fmt.Sprintf("unknown property %q; there are r, w, conflict, ttl, session and n", web.Shorten(name)))
		}
		if p != nil {
			return c, nil, p
		}
	}
	if n != nil {
		p = a.fitsN(bucket, c, *n)
	}
	return c, n, p
}

// fitsN refuses an n that is less than the bucket's r or w after the change.
func (a *api) fitsN(bucket string, c buckets.Patch, n int) *web.Problem {
	now := a.deps.Buckets.Get(bucket)
	for _, x := range []struct {
		name, now, node string
		then            *string
	}{{"r", now.R, a.opt.R, c.R}, {"w", now.W, a.opt.W, c.W}} {
		s, whose := x.now, "the bucket's"
		if x.then != nil {
			s = *x.then
		}
		if s == "" {
			s, whose = x.node, "this node's default"
		}
		if _, err := web.ParseQuorum(s, n); err != nil {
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
func quorumProperty(name string, value json.RawMessage, n int) (*string, *web.Problem) {
	var s *string
	var k int
	if json.Unmarshal(value, &k) == nil && string(value) != "null" {
		s = new(fmt.Sprint(k))
	} else {
		var p *web.Problem
		if s, p = textProperty(name, value); p != nil {
			return nil, web.BadParameter(name, name+" is neither a number nor one, quorum or all")
		}
	}
	if *s == "" {
		return s, nil
	}
	if _, err := web.ParseQuorum(*s, n); err != nil {
		return nil, web.BadParameter(name, name+"="+err.Error())
	}
	return s, nil
}

func ttlProperty(value json.RawMessage) (*time.Duration, *web.Problem) {
	s, p := textProperty("ttl", value)
	if p != nil {
		return nil, web.BadParameter("ttl", "ttl is not a string such as 30s or 24h")
	}
	if *s == "" || *s == "none" {
		return new(time.Duration), nil
	}
	d, p := web.Query{{Name: "ttl", Value: *s}}.Duration("ttl", 0, buckets.MinTTL, buckets.MaxTTL)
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

// maxN is the highest number of replicas that a key may have.
const maxN = 15
