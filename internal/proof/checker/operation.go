package checker

import (
	"fmt"
	"hash/fnv"
	"slices"
	"strings"
	"time"
)

// Kind is what an operation does to its key.
type Kind string

// The kinds of operations.
const (
	Put    Kind = "put"
	Delete Kind = "delete"
	Get    Kind = "get"
)

// Outcome is what a client was told of an operation.
type Outcome string

// The outcomes. A read that failed is Unknown.
const (
	Acked   Outcome = "acked"
	None    Outcome = "none"          // certainly nothing was stored
	Unknown Outcome = "indeterminate" // it may have been stored, or still become visible
)

// Operation is one operation of one client on one key, all its attempts together.
type Operation struct {
	Client int    `json:"client"`
	Kind   Kind   `json:"op"`
	Bucket string `json:"bucket,omitempty"`
	Key    string `json:"key"`
	Node   string `json:"node,omitempty"`  // that was asked last
	Value  string `json:"value,omitempty"` // name of what a put wrote; no other put of the run has it

	// What the context that was sent covers. Sure was read together with it. Maybe are values that this client wrote
	// itself and whose answer gave the context: an answer without the values may leave them uncovered.
	Sure    []string `json:"sure,omitempty"`
	Maybe   []string `json:"maybe,omitempty"`
	Blind   bool     `json:"blind,omitempty"`   // a delete without a context, or replace=true: it covers what a node has read
	Strict  bool     `json:"strict,omitempty"`  // R+W > N, and no hint counts, as with sloppy=false
	W       int      `json:"w,omitempty"`       // how many replicas a write asked for, at least
	Context string   `json:"context,omitempty"` // the token that was sent

	// Region is where all attempts were sent; empty: the cluster has no regions. Strict then means sloppy=false and a majority
	// of that region. Each: a write asked for a majority of every region.
	Region string `json:"region,omitempty"`
	Each   bool   `json:"each,omitempty"`

	// These two describe a write with an Idempotency-Key to an lww bucket, which reads R primaries first, also with a sloppy quorum.
	// 0: not known.
	Primaries int `json:"primaries,omitempty"` // how many primaries have acknowledged it, at least
	Finds     int `json:"finds,omitempty"`     // it finds an earlier attempt that this many primaries hold: N - R + 1

	// Typed: the key is a counter, a set or a document. A put adds its Value, and every delete is blind.
	Typed      bool      `json:"typed,omitempty"`
	Only       string    `json:"only,omitempty"`       // the one value that a typed delete removes; empty: all
	Hedged     bool      `json:"hedged,omitempty"`     // a typed write that was sent to two nodes at once
	Overwrite  bool      `json:"overwrite,omitempty"`  // a typed delete that leaves another value: a PUT, or with Only the patch of a field
	Increment  bool      `json:"increment,omitempty"`  // a put to a counter
	Everywhere bool      `json:"everywhere,omitempty"` // a typed write that asked for all primaries
	Tries      []Attempt `json:"tries,omitempty"`      // of a typed write with an Idempotency-Key

	Outcome    Outcome       `json:"outcome"`
	Start      time.Duration `json:"start"`
	End        time.Duration `json:"end"`
	Attempts   int           `json:"attempts,omitempty"`
	Idempotent string        `json:"idempotency,omitempty"` // the Idempotency-Key
	Again      bool          `json:"again,omitempty"`       // the client repeats the put of this Value, which was acknowledged
	Resent     bool          `json:"resent,omitempty"`      // a caller has sent an attempt while the outcome of another was unknown
	Session    int           `json:"session,omitempty"`     // of the client; 0: none
	Degraded   bool          `json:"degraded,omitempty"`    // a get, or the read before a write, may lack something
	Answer     string        `json:"answer,omitempty"`      // the token that was answered
	Got        []string      `json:"got,omitempty"`         // by a get: the live values
	Dots       []string      `json:"dots,omitempty"`        // of Got, in its order, where known
}

func (o *Operation) String() string {
	via := o.Node
	if o.Region != "" {
		via += fmt.Sprintf(" in %s, each %v", o.Region, o.Each)
	}
	return fmt.Sprintf("%s %s %q via %s (%v..%v, %s, sure %q, maybe %q, got %q, strict %v, blind %v)",
		o.Kind, o.name(), o.Value+o.Only, via, o.Start.Round(time.Millisecond), o.End.Round(time.Millisecond), o.Outcome,
		o.Sure, o.Maybe, o.Got, o.Strict, o.Blind)
}

// aimsAt reports whether a blind delete removes the value of a put, if it sees it.
func (o *Operation) aimsAt(p *Operation) bool { return o.Only == "" || o.Only == p.Value }

// meets reports whether the quorum that o reads has a replica in common with the quorum of a write.
func (o *Operation) meets(w *Operation) bool {
	if o.Client == followerClient && w.W < 2 { // a follower reads a majority, whatever other strict reads do
		return false
	}
	return o.Strict && w.Strict && (w.Each || o.Region == w.Region)
}

// dotOf is the dot under which a read showed a value; empty: it did not, or nobody knows.
func (o *Operation) dotOf(value string) string {
	if i := slices.Index(o.Got, value); i >= 0 && i < len(o.Dots) {
		return o.Dots[i]
	}
	return ""
}

// name is the key with its bucket.
func (o *Operation) name() string { return KeyName(o.Bucket, o.Key) }

// KeyName is how Final.Keys names a key.
func KeyName(bucket, key string) string { return bucket + "/" + key }

// Value makes a value that is its name over and over, at most about extra bytes long, so that a damaged one is told
// from a whole one. The name has no blank in it.
func Value(name string, extra int) string {
	h := fnv.New32a()
	_, _ = h.Write([]byte(name)) // a hash takes everything
	return strings.Repeat(name+" ", 1+int(h.Sum32()%uint32(max(1, extra/(len(name)+1))))) + "."
}

// Name returns the name in a value, or the value itself, called damaged, which names nothing.
func Name(value string) string {
	name, _, _ := strings.Cut(value, " ")
	body, ok := strings.CutSuffix(value, ".")
	if ok && name != "" && len(body)%(len(name)+1) == 0 && body == strings.Repeat(name+" ", len(body)/(len(name)+1)) {
		return name
	}
	return fmt.Sprintf("damaged: %.60q", value)
}
