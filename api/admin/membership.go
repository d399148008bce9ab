package admin

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/ring"
)

// Membership changes the members of the cluster, and reports the progress of a change.
type Membership interface {
	// Plan returns what a change would move. Nothing changes.
	Plan(ctx context.Context, c MemberChange) (client.Plan, error)
	// Apply makes a change. It returns when the members have decided it. Data then moves in the background.
	Apply(ctx context.Context, c MemberChange) (epoch uint64, err error)
	// Transfers returns the progress of the present change, as far as this node knows it.
	Transfers() Transfers
}

// Errors of Membership. After any other error it is not known whether the change was made.
var (
	// ErrChangeInvalid: no cluster could make the change.
	ErrChangeInvalid = errors.New("invalid change")
	// ErrChangeConflict: the cluster cannot make the change in its present state, or another change was made instead.
	ErrChangeConflict = errors.New("change not possible now")
)

// MemberChange is a change that an operator asks for.
type MemberChange struct {
	Action string  // join (plans only), leave, remove, replace, update, cancel, bucket, add-region, drop-region
	Node   string  // name or id; of remove, a comma list of them
	With   string  // of replace: the name of the new node; empty: the name of the member
	Region string  // of add-region, drop-region and join
	Weight int     // 0: as it is
	Zone   *string // nil: as it is
	Force  bool    // of remove: a majority is lost, and the remaining members go on alone
	Bucket string  // of bucket: its number of replicas becomes N
	N      int
	Strong bool // of bucket: it becomes strong
	AtRisk bool // of remove and replace: the operator accepts that strong buckets may lose writes
}

// Transfers is the progress of a change of the members.
type Transfers struct {
	Epoch   uint64
	Live    []uint64 // epochs, oldest first; one: no change is under way
	Settled uint64
	Waiting []string      // what the change waits for
	Awaited []ring.NodeID // the members that its present step waits for
	// The other fields are about this node.
	ToFill, Copied, Filled int // partitions: to fill, copied from an old owner, and from all of them
	Objects, Bytes         int64
	BytesPerS              float64
	Remaining              time.Duration
	From                   []ring.NodeID // the nodes that it copies from
	Silent                 []ring.NodeID // those of From that do not answer
	ToDrop                 int           // partitions that it no longer owns and has not yet dropped
}

// changeOf reads a change's parameters.
func changeOf(action, node string, q web.Query) (MemberChange, *web.Problem) {
	c := MemberChange{Action: action, Node: node, With: q.Value("with")}
	var p *web.Problem
	if c.Weight, p = q.Number("weight", 0, 1, ring.MaxWeight); p != nil {
		return c, p
	}
	if zone, given := q.Get("zone"); given {
		c.Zone = &zone
	}
	if action == "update" && c.Weight == 0 && c.Zone == nil {
		return c, web.BadParameter("weight", "give a weight, a zone, or both, such as ?weight=2")
	}
	return c, nil
}

var planActions = []string{"join", "leave", "remove", "replace", "update", "cancel", "bucket", "add-region", "drop-region"}

// planned reads the change that a plan is asked for.
func planned(q web.Query) (MemberChange, *web.Problem) {
	action := q.Value("action")
	switch {
	case !slices.Contains(planActions, action):
		return MemberChange{}, web.BadParameter("action", "action="+web.Shorten(action)+"; use join, leave, remove, replace, update, cancel, bucket, add-region or drop-region")
	case q.Value("with") != "" && action != "replace":
		return MemberChange{}, notFor(action, q, "with")
	case action == "add-region" || action == "drop-region":
		return plannedRegion(action, q)
	case q.Value("region") != "" && action != "join":
		return MemberChange{}, web.BadParameter("region", "region is for join, add-region and drop-region; a member never changes its region")
	case action == "bucket":
		return plannedBucket(q)
	case q.Value("bucket") != "" || q.Value("n") != "":
		return MemberChange{}, web.BadParameter("bucket", "bucket and n are for action=bucket")
	case q.Value("node") == "" && action != "cancel":
		return MemberChange{}, web.BadParameter("node", "node is missing: the name of the node that the plan is about")
	}
	c, p := changeOf(action, q.Value("node"), q)
	if p != nil {
		return c, p
	}
	c.Region = q.Value("region")
	if c.Force, p = q.Boolean("force", false); p == nil && c.Force && c.Action != "remove" {
		p = web.BadParameter("force", "force is for remove")
	}
	return c, p
}

// plannedBucket reads the change for a plan of a bucket's new n. If n is not given, the bucket gets the cluster's n.
func plannedBucket(q web.Query) (MemberChange, *web.Problem) {
	if p := notFor("bucket", q, "node", "force", "weight", "zone"); p != nil {
		return MemberChange{}, p
	}
	if p := web.CheckBucket(q.Value("bucket")); p != nil {
		return MemberChange{}, p
	}
	n, p := q.Number("n", 0, 1, maxN)
	return MemberChange{Action: "bucket", Bucket: q.Value("bucket"), N: n}, p
}

// plannedRegion reads the change for a plan that adds or drops a region.
func plannedRegion(action string, q web.Query) (MemberChange, *web.Problem) {
	if q.Value("region") == "" {
		return MemberChange{}, web.BadParameter("region", "region is missing: the name of the region that the plan is about")
	}
	return MemberChange{Action: action, Region: q.Value("region")}, notFor(action, q, "node", "force", "weight", "zone", "bucket", "n")
}

// notFor refuses parameters that an action does not have.
func notFor(action string, q web.Query, parameters ...string) *web.Problem {
	for _, name := range parameters {
		if _, given := q.Get(name); given {
			return web.BadParameter(name, name+" is not for action="+action)
		}
	}
	return nil
}

// Plan shows what a change of the members would move.
func (a *API) Plan(w http.ResponseWriter, r *http.Request, q web.Query) *web.Problem {
	c, p := planned(q)
	if p != nil {
		return p
	}
	plan, err := a.deps.Membership.Plan(r.Context(), c)
	if err != nil {
		return changeProblem(err)
	}
	// An empty list is [], not null.
	plan.AtRisk, plan.Lost = append([]int{}, plan.AtRisk...), append([]int{}, plan.Lost...)
	plan.Costs, plan.Nodes = append([]string{}, plan.Costs...), append([]client.PlanShare{}, plan.Nodes...)
	return web.WriteJSON(w, http.StatusOK, plan)
}

// Change returns the handler of one action of MemberChange.
func Change(action string) Handler {
	return func(a *API, w http.ResponseWriter, r *http.Request, q web.Query) *web.Problem {
		timeout, p := q.Timeout(15 * time.Second)
		if p != nil {
			return p
		}
		node, err := url.PathUnescape(r.PathValue("node"))
		if err != nil {
			return web.BadParameter("node", "the path cannot be read: "+err.Error())
		}
		if node == "" && action == "leave" {
			node = a.deps.Self.String()
		}
		c, p := changeOf(action, node, q)
		if p != nil {
			return p
		}
		if c.Region, err = url.PathUnescape(r.PathValue("region")); err != nil {
			return web.BadParameter("region", "the path cannot be read: "+err.Error())
		}
		if p := a.checkRisk(r.Context(), q, &c); p != nil {
			return p
		}
		ctx, cancel := context.WithTimeout(r.Context(), timeout)
		defer cancel()
		epoch, err := a.deps.Membership.Apply(ctx, c)
		if err != nil {
			return changeProblem(err)
		}
		progress := web.Link(r, "/cluster/transfers")
		w.Header().Set("Location", progress)
		return web.WriteJSON(w, http.StatusAccepted, struct {
			Epoch    uint64 `json:"epoch"`
			Progress string `json:"progress"`
		}{epoch, progress})
	}
}

// checkRisk allows a forced removal, or one that endangers a strong bucket, only if the operator has seen the plan: at_risk must be
// the number of partitions at risk in it.
func (a *API) checkRisk(ctx context.Context, q web.Query, c *MemberChange) (p *web.Problem) {
	if c.Force, p = q.Boolean("force", false); p != nil {
		return p
	}
	if removes := c.Action == "remove" || c.Action == "replace"; !c.Force && !(removes && a.deps.Epochs().Newest().HasStrong()) {
		return nil
	}
	said, p := q.Number("at_risk", -1, 0, ring.MaxNumbered)
	if p != nil {
		return p
	}
	plan, err := a.deps.Membership.Plan(ctx, *c)
	if err != nil {
		return changeProblem(err)
	}
	if c.AtRisk = len(plan.StrongAtRisk) > 0; c.AtRisk && !c.Force && said != len(plan.AtRisk) {
		return web.NewProblem(http.StatusConflict, "membership", fmt.Sprintf("keys of the strong bucket %s would lose a majority of their replicas, and with it acknowledged writes. "+
			"Bring a member back. If they are all stopped for good, go on with at_risk=%d", plan.StrongAtRisk[0], len(plan.AtRisk))).About("at_risk")
	}
	if c.Force && said != len(plan.AtRisk) {
		return web.NewProblem(http.StatusConflict, "membership", fmt.Sprintf("a forced removal loses data: of %d partitions fewer replicas are left than a quorum, of %d none. Look at /cluster/plan?action=remove&node=%s&force=true, and go on with at_risk=%d",
			len(plan.AtRisk), len(plan.Lost), c.Node, len(plan.AtRisk))).About("at_risk")
	}
	return nil
}

func changeProblem(err error) *web.Problem {
	switch {
	case errors.Is(err, ErrChangeInvalid):
		return web.NewProblem(http.StatusBadRequest, "membership", err.Error())
	case errors.Is(err, ErrChangeConflict):
		return web.NewProblem(http.StatusConflict, "membership", err.Error())
	}
	p := web.NewProblem(http.StatusServiceUnavailable, "membership", err.Error())
	p.Outcome = peer.Indeterminate // it may have been decided
	return p
}

// Transfers shows the progress of a change of the members.
func (a *API) Transfers(w http.ResponseWriter, _ *http.Request, _ web.Query) *web.Problem {
	return web.WriteJSON(w, http.StatusOK, a.transfersNow())
}

func (a *API) transfersNow() client.Transfers {
	t := a.deps.Membership.Transfers()
	return client.Transfers{
		Epoch: t.Epoch, LiveEpochs: append([]uint64{}, t.Live...), SettledEpoch: t.Settled, Changing: len(t.Live) > 1, WaitingFor: append([]string{}, t.Waiting...),
		PartitionsToFill: t.ToFill, PartitionsCopied: t.Copied, PartitionsFilled: t.Filled, PartitionsToDrop: t.ToDrop,
		Objects: t.Objects, Bytes: t.Bytes, BytesPerSecond: t.BytesPerS, RemainingSeconds: t.Remaining.Seconds(),
		From: a.namesOf(t.From), NotAnswering: a.namesOf(t.Silent), WaitingForMembers: a.namesOf(t.Awaited),
	}
}
