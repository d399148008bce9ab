package coordinator

import (
	"encoding/hex"
	"fmt"
	"time"

	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// The kinds of this package's steps in a peer.Trace are forward, look, mint, send, hint, ask, fetch, hedge, answer, repair, heard
// and result.

// traceCall records a call to another node, with the node's region if there are several.
func traceCall(t *peer.Trace, kind string, e *ring.Epochs, to ring.NodeID) {
	if t == nil {
		return
	}
	detail := ""
	if e.Regional() {
		detail = "region " + e.RegionOf(to)
	}
	t.Add(kind, to, detail)
}

func (s *getShell) traceAnswer(node ring.NodeID, a answer) {
	if s.trace == nil {
		return
	}
	detail := "digest " + hex.EncodeToString(a.digest[:8])
	switch {
	case a.digest == (vclock.Digest{}):
		detail = "nothing held"
	case a.incomplete:
		detail += ", damaged copy"
	case a.hasObject:
		detail += fmt.Sprintf(", %d siblings", len(a.object.Siblings))
	}
	s.trace.Add("answer", node, detail)
}

// traceEnd records how many replicas the read has heard. forWrite is as in GetRequest.
func (s *getShell) traceEnd(forWrite bool) {
	if s.trace == nil {
		return
	}
	kind := "result"
	if forWrite {
		kind = peer.StepHeard
	}
	s.trace.Add(kind, s.c.deps.Self, aboutRegion(s.region, fmt.Sprintf("%d of %d heard", s.core.heard(), s.n)))
}

// asking says what a replica is asked for, and why it and not another.
func (s *getShell) asking(mode readMode, where peer.Locality, to ring.NodeID) string {
	text := mode.String()
	if s.epochs.Regional() {
		text += ", region " + s.epochs.RegionOf(to)
	}
	if where != peer.AtNoZone {
		text += ", " + string(where) + " zone"
	}
	if lately := s.c.peers.Latency.Of(to); lately > 0 {
		text += fmt.Sprintf(", %v lately", lately.Round(time.Microsecond))
	}
	return text
}
