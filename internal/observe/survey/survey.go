// Package survey asks all members what they hold, and answers two questions: is all data on all its replicas, and may a node stop?
//
// Each member reports the partitions that it has a reason to doubt, from what it keeps in memory. A partition is under-replicated if
// any member lists it, or if one of its primaries gives no report. The package knows neither disk nor gossip. It sends nothing unless it is
// asked, and its goroutines end before the survey returns.
package survey

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/ring"
)

// Endpoint returns a node's Report as JSON. Later programs may add fields and reasons.
const Endpoint = "operator.survey"

// Reason says why partitions count as under-replicated.
type Reason string

// The reasons. A partition with several is counted for the first.
const (
	Silent      Reason = "silent"       // a primary gives no report
	NotReady    Reason = "not_ready"    // a primary serves no requests
	DiskStalled Reason = "disk_stalled" // a primary's writes hang
	DiskFailing Reason = "disk_failing" // a primary's writes fail
	DiskFull    Reason = "disk_full"    // a primary refuses other nodes' writes
	Copying     Reason = "copying"      // a change gives the partition more replicas, and has not filled them yet
	Filling     Reason = "filling"      // a primary is being filled
	Damaged     Reason = "damaged"      // a primary has lost writes, and is not healed yet
	Hints       Reason = "hints"        // a node holds, or has dropped, writes for a primary
	Uncompared  Reason = "uncompared"   // a primary may have missed writes, and has not been compared yet
	FewMembers  Reason = "few_members"  // the cluster, or a region, has fewer members than N
)

var reasons = []Reason{Silent, NotReady, DiskStalled, DiskFailing, DiskFull, Copying, Filling, Damaged, Hints, Uncompared, FewMembers}

// known returns the reason, or Uncompared for a reason of a later program.
func (r Reason) known() Reason {
	if slices.Contains(reasons, r) {
		return r
	}
	return Uncompared
}

// Contents says how much a node holds.
type Contents struct {
	Keys  int64 `json:"keys"`
	Bytes int64 `json:"data_bytes"`
}

// Report is what a node says of itself.
type Report struct {
	Contents *Contents        `json:"contents,omitempty"` // nil: not counted yet
	Doubts   map[Reason][]int `json:"doubts,omitempty"`   // partitions
	Disk     *Disk            `json:"disk,omitempty"`     // nil: an older program, or a store in memory
	Healing  *Healing         `json:"healing,omitempty"`  // nil: the node runs without --heal-after

	Changing   bool `json:"changing,omitempty"`    // the node knows of a layout change
	Ending     bool `json:"ending,omitempty"`      // the node was told to stop, and may still serve
	Stopping   bool `json:"stopping,omitempty"`    // the node finishes its last requests
	NoFsync    bool `json:"no_fsync,omitempty"`    // the node does not vote in strong buckets
	WrongClock bool `json:"wrong_clock,omitempty"` // the members contradict the node's clock
	// Reaches lists the node itself, and the members that have just answered it. Only TakeWithLinks asks for the list.
	Reaches []ring.NodeID `json:"reaches,omitempty"`
}

// Member is what a survey has found out about one member.
type Member struct {
	Report
	Name      string
	RoundTrip time.Duration // 0 for this node, and for one that did not answer
	older     bool          // it answers, and its program makes no reports
}

// Cause is a reason, with the partitions that were counted for it.
type Cause struct {
	Reason     Reason   `json:"reason"`
	Nodes      []string `json:"nodes"` // those that are silent, or that report the reason
	Partitions int      `json:"partitions"`
}

// Replication is the answer to whether all data is on all its replicas.
type Replication struct {
	// UnderReplicated counts partitions. It is nil if none was found, but Older members might know of some.
	UnderReplicated *int     `json:"underreplicated_partitions"`
	Partitions      int      `json:"partitions"`
	Causes          []Cause  `json:"causes,omitempty"` // their partitions add up to UnderReplicated
	Older           []string `json:"older,omitempty"`  // members whose programs make no reports
}

// Result is the outcome of a survey. It has only Self if this node is no ready member.
type Result struct {
	Self        ring.NodeID // the node that asked
	Epochs      *ring.Epochs
	Members     map[ring.NodeID]Member
	Replication *Replication
	Waiting     map[ring.NodeID]Member // the nodes that wait to become members, as far as they have answered
}

// Surveyor takes surveys. All exported fields but Waiting are required. It is safe for concurrent use.
type Surveyor struct {
	Self    ring.NodeID
	Epochs  func() *ring.Epochs // nil while this node is not ready
	Alive   func(ring.NodeID) bool
	Own     func() Report
	Call    func(ctx context.Context, to ring.NodeID, endpoint string, body []byte) ([]byte, error)
	Ping    string               // an endpoint that answers at once
	Waiting func() []ring.Member // the live nodes that wait to become members

	shared   singleflight.Group // of TakeWithLinks
	begun    atomic.Uint64      // counts the shared surveys
	ending   atomic.Bool
	stopping atomic.Bool
}

// Serve is the handler of Endpoint.
func (s *Surveyor) Serve(ctx context.Context, _ ring.NodeID, question []byte) ([]byte, error) {
	return json.Marshal(s.report(ctx, question))
}

func (s *Surveyor) report(ctx context.Context, question []byte) Report {
	var reaches []ring.NodeID
	if string(question) == askForLinks {
		reaches = s.pingAll(ctx)
	}
	r := s.Own()
	r.Reaches, r.Ending, r.Stopping = reaches, s.ending.Load(), s.stopping.Load()
	return r
}

// Take asks all live members at once. A member that has not answered when ctx ends counts as silent.
func (s *Surveyor) Take(ctx context.Context) Result { return s.take(ctx, nil) }

func (s *Surveyor) take(ctx context.Context, question []byte) Result {
	e := s.Epochs()
	if e == nil {
		return Result{Self: s.Self}
	}
	if _, member := e.Member(s.Self); !member {
		return Result{Self: s.Self}
	}
	all := e.Members()
	answers := make([]Member, len(all))
	var asking sync.WaitGroup
	for i, m := range all {
		asking.Go(func() { answers[i] = s.ask(ctx, e, m, question) })
	}
	waiting := s.askWaiting(ctx)
	asking.Wait()
	members := make(map[ring.NodeID]Member, len(all))
	for i, m := range all {
		members[m.ID] = answers[i]
	}
	return Result{s.Self, e, members, judge(e, answers), waiting}
}

func (s *Surveyor) askWaiting(ctx context.Context) map[ring.NodeID]Member {
	if s.Waiting == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	var mu sync.Mutex
	var asking sync.WaitGroup
	waiting := make(map[ring.NodeID]Member)
	for _, m := range s.Waiting() {
		asking.Go(func() {
			answer := Member{Name: m.Name}
			if body, err := s.Call(ctx, m.ID, Endpoint, nil); err == nil && json.Unmarshal(body, &answer.Report) == nil {
				mu.Lock()
				defer mu.Unlock()
				waiting[m.ID] = answer
			}
		})
	}
	asking.Wait()
	return waiting
}

func (s *Surveyor) ask(ctx context.Context, e *ring.Epochs, m ring.Member, question []byte) Member {
	if m.ID == s.Self {
		return Member{Name: m.Name, Report: s.report(ctx, question)}
	}
	silent := func() Member {
		missed := e.Held(m.ID) // a write needs its quorum in every live epoch
		if e.Removed(m.ID) {
			missed = e.Reading().Owned(m.ID)
		}
		return Member{Name: m.Name, Report: Report{Doubts: map[Reason][]int{Silent: missed}}}
	}
	if e.Removed(m.ID) || !s.Alive(m.ID) {
		return silent()
	}
	sent := time.Now()
	body, err := s.Call(ctx, m.ID, Endpoint, question)
	answer := Member{Name: m.Name, RoundTrip: time.Since(sent), older: peer.Older(err)}
	if !answer.older && (err != nil || json.Unmarshal(body, &answer.Report) != nil) {
		return silent()
	}
	// The first call includes the making of the report, and perhaps of a connection.
	sent = time.Now()
	if _, err := s.Call(ctx, m.ID, s.Ping, nil); err == nil {
		answer.RoundTrip = min(answer.RoundTrip, time.Since(sent))
	}
	return answer
}

// judge counts each doubted partition once.
func judge(e *ring.Epochs, members []Member) *Replication {
	reading := e.Reading()
	out := &Replication{Partitions: reading.Partitions()}
	lists := make(map[Reason]map[string][]int) // by reason and node
	for _, reason := range reasons {
		lists[reason] = make(map[string][]int)
	}
	for _, m := range members {
		if m.older {
			out.Older = append(out.Older, m.Name)
		}
		for reason, partitions := range m.Doubts {
			reason = reason.known()
			lists[reason][m.Name] = append(lists[reason][m.Name], partitions...)
		}
	}
	lists[Copying][""], lists[FewMembers][""] = tooFewPrimaries(e)
	total := 0
	countedFor := make([]Reason, out.Partitions)
	for _, reason := range reasons {
		if c := claim(countedFor, reason, lists[reason]); c.Partitions > 0 {
			out.Causes, total = append(out.Causes, c), total+c.Partitions
		}
	}
	if total > 0 || len(out.Older) == 0 {
		out.UnderReplicated = &total
	}
	slices.Sort(out.Older)
	return out
}

// tooFewPrimaries lists the partitions that have fewer than N primaries in some region: those that a change is about to give more, and the others.
func tooFewPrimaries(e *ring.Epochs) (growing, short []int) {
	newest := e.Newest()
	layout := newest.Layout()
	n := make(map[int]int) // by the first partition of a bucket that has its own
	for _, b := range layout.Buckets {
		first, _ := newest.PartitionsOf(b.Bucket)
		n[first] = b.N
	}
	for p := range e.Reading().Partitions() {
		switch have := len(e.Reading().Primaries(p)); {
		case have < len(newest.Primaries(p)):
			growing = append(growing, p)
		case have < cmp.Or(n[p-p%e.Q()], layout.N)*len(newest.Regions()):
			short = append(short, p)
		}
	}
	return growing, short
}

// claim counts the listed partitions that were not counted for an earlier reason.
func claim(countedFor []Reason, reason Reason, byNode map[string][]int) Cause {
	c := Cause{Reason: reason, Nodes: []string{}}
	for node, partitions := range byNode {
		involved := false
		for _, p := range partitions {
			if p < 0 || p >= len(countedFor) || cmp.Or(countedFor[p], reason) != reason {
				continue
			}
			if involved = true; countedFor[p] == "" {
				countedFor[p] = reason
				c.Partitions++
			}
		}
		if involved && node != "" {
			c.Nodes = append(c.Nodes, node)
		}
	}
	slices.Sort(c.Nodes)
	return c
}
