package epochs

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
)

// Action is what an operator asks of the member set.
type Action string

// The actions.
const (
	ActionJoin    Action = "join"    // for plans only: a node joins by asking itself
	ActionLeave   Action = "leave"   // the member hands over what it holds, and goes
	ActionRemove  Action = "remove"  // the member is lost for good: no change waits for it, and its id is refused from then on
	ActionReplace Action = "replace" // a new node takes the place of a lost member
	ActionUpdate  Action = "update"  // another weight or zone
	ActionCancel  Action = "cancel"  // return to the layout before the change that is under way
	ActionBucket  Action = "bucket"  // another number of replicas of a bucket's keys, or the bucket becomes strong

	ActionAddRegion  Action = "add-region"  // a region with members begins to hold copies
	ActionDropRegion Action = "drop-region" // a region ends holding copies; its members stay
)

// Request is an action and its arguments.
type Request struct {
	Action Action
	Node   string  // a name, or an id in hexadecimal; empty for ActionCancel. For ActionRemove a comma list of them
	With   string  // ActionReplace: the name of the new node; empty: the name of the member
	Region string  // ActionAddRegion, ActionDropRegion, ActionJoin
	Weight int     // ActionUpdate, ActionJoin; 0: unchanged, or 1 for a join
	Zone   *string // ActionUpdate, ActionJoin; nil: unchanged
	Bucket string  // ActionBucket
	N      int     // ActionBucket: the number of replicas, 0: the cluster's
	Strong bool    // ActionBucket: the bucket becomes strong
	AtRisk bool    // ActionRemove, ActionReplace: the operator accepts that strong buckets may lose writes
	Force  bool    // ActionRemove: a majority is lost, and the remaining members go on alone
}

func (req Request) String() string {
	if req.Strong {
		return "strong bucket " + req.Bucket
	}
	if req.Action == ActionBucket {
		return fmt.Sprintf("n=%d of bucket %s", req.N, req.Bucket)
	}
	return strings.TrimSpace(string(req.Action) + " " + cmp.Or(req.Node, req.Region))
}

// Errors of requests. After each of them, nothing was changed.
var (
	// ErrRequest is wrapped by errors about a request that cannot be carried out as it is.
	ErrRequest = errors.New("the change is not possible")
	// ErrUnderWay says that another change has to end first.
	ErrUnderWay = errors.New("another change is under way")
	// ErrTooMany says that too many epochs are live, even for a removal.
	ErrTooMany = errors.New("too many changes are under way")
)

// Refuse returns an error that wraps ErrRequest.
func Refuse(format string, args ...any) error {
	return fmt.Errorf("%w: %w", ErrRequest, fmt.Errorf(format, args...))
}
