package access

import (
	"fmt"
	"slices"
	"strings"
)

// Right is what a user may do. A higher right includes the lower ones.
type Right uint8

// The rights.
const (
	None  Right = iota // be known
	Read               // read and list keys
	Write              // write and delete keys
	Admin              // change properties; for all buckets: members and users, too
)

var rightNames = []string{"none", "read", "write", "admin"}

// String returns the name of the right.
func (r Right) String() string {
	if int(r) < len(rightNames) {
		return rightNames[r]
	}
	return fmt.Sprintf("right %d", uint8(r))
}

// Everything is the pattern of all buckets, and stands for the cluster as a whole.
const Everything = "*"

// Grant is a right to some buckets.
type Grant struct {
	Pattern string // the name of a bucket, or the beginning of names and a star: "orders", "cart-*", "*"
	Right   Right
}

func (g Grant) covers(bucket string) bool {
	if beginning, open := strings.CutSuffix(g.Pattern, "*"); open {
		return strings.HasPrefix(bucket, beginning)
	}
	return g.Pattern == bucket
}

// Caller is the sender of a request.
type Caller struct {
	User     string // empty: the operator, or unknown
	Token    string // the public id of the token; empty: the caller came with a certificate, or is the operator
	Operator bool   // the caller knows the cluster's secret, and has every right

	grants []Grant // immutable
}

// May reports whether the caller has right r to a bucket. The bucket "*" is the cluster as a whole: only a grant of "*" covers it.
// Every user has the right None.
func (c Caller) May(r Right, bucket string) bool {
	return c.Operator || r == None && c.User != "" || slices.ContainsFunc(c.grants, func(g Grant) bool { return g.Right >= r && g.covers(bucket) })
}
