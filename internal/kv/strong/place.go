package strong

import (
	"github.com/dunlindb/dunlin/internal/model/quorum"
	"github.com/dunlindb/dunlin/internal/model/register"
	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/ring"
)

// place is a key with its primaries, in one snapshot of the epochs.
type place struct {
	epochs *ring.Epochs
	key    replica.Key
	groups register.Groups
}

// place finds the primaries of a key. It fails if no majority is up.
func (s *Service) place(e *ring.Epochs, req *Request) (*place, *peer.QuorumError) {
	if e == nil {
		return nil, &peer.QuorumError{Cause: peer.CauseNotReady, Reason: "this node does not know the cluster's layout yet"}
	}
	at := &place{epochs: e, key: replica.Key{Partition: e.Partition(req.Bucket, req.Key), Bucket: req.Bucket, Key: req.Key}}
	for _, r := range peer.QuorumRings(e, at.key.Partition) {
		at.groups = append(at.groups, r.Primaries(at.key.Partition))
	}
	up := func(id ring.NodeID) bool { return s.peers.Up(e, id) }
	if !at.groups.Majority(up) {
		return nil, at.tooFew(up, peer.CauseUnavailable, peer.WordDown, "no majority of the key's primaries is up")
	}
	return at, nil
}

// holders returns the primaries of all live epochs.
func (at *place) holders() []ring.NodeID { return at.epochs.Holders(at.key.Partition) }

// tooFew reports that no majority is able to take part. The others get the word as their outcome.
func (at *place) tooFew(able func(ring.NodeID) bool, cause peer.Cause, word, reason string) *peer.QuorumError {
	var seats []seat
	for _, id := range at.holders() {
		seats = append(seats, seat{node: id, word: word})
		if able(id) {
			seats[len(seats)-1].word = wordNotAsked
		}
	}
	return at.failure(seats, cause, reason)
}

// failure describes what the primaries did. It counts in the epoch that lacks the most votes.
func (at *place) failure(seats []seat, cause peer.Cause, reason string) *peer.QuorumError {
	e, voted := &peer.QuorumError{Cause: cause, Reason: reason}, make(map[ring.NodeID]bool)
	for _, st := range seats {
		m, _ := at.epochs.Member(st.node)
		e.Replicas = append(e.Replicas, peer.ReplicaOutcome{Node: st.node, Name: m.Name, Role: "primary", Outcome: st.word, Detail: st.detail})
		voted[st.node] = st.word == wordVoted
	}
	for i, primaries := range at.groups {
		required, acked := quorum.Count(quorum.Majority, len(primaries)), 0
		for _, id := range primaries {
			if voted[id] {
				acked++
			}
		}
		if i == 0 || required-acked > e.Required-e.Acked {
			e.Required, e.Acked, e.N = required, acked, len(primaries)
		}
	}
	return e
}

// result completes an answer for which a phase was won.
func (at *place) result(a register.Answer, votes int) (Result, *peer.QuorumError) {
	n := len(at.groups[0])
	if a.Verdict == register.Unknown {
		return Result{}, &peer.QuorumError{
			Cause: peer.CauseForgotten, Outcome: peer.Indeterminate,
			Required: quorum.Count(quorum.Majority, n), Acked: min(votes, n), N: n,
			Reason: "later writes hide whether an earlier attempt took effect",
		}
	}
	return Result{Answer: a, Acks: min(votes, n), N: n}, nil
}
