package strong

import (
	"github.com/dunlindb/dunlin/internal/model/register"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/ring"
)

// Request is a read or a write of one key.
type Request struct {
	Bucket, Key string
	register.Op
	Trace *peer.Trace // nil: not recorded

	rewrite bool // a read that takes no shortcut; it is never forwarded
}

// Result is the answer to a request that took effect, or that the register refused.
type Result struct {
	register.Answer
	Acks, N     int         // votes and primaries in the base
	Coordinator ring.NodeID // zero for a read that needed none
}
