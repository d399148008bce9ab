package strong

import (
	"context"
	"errors"
	"time"

	"github.com/dunlindb/dunlin/internal/model/register"
	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/ring"
)

// This file is a node's part as a primary. The coordinator's own copy takes the same path as the others.

var (
	errNoPrimary = peer.Refuse(peer.CodeEpoch, "this node is no primary of the key")
	errDamaged   = peer.Refuse(codeNoVote, "this copy is damaged, or is being filled")
	errUnsynced  = peer.Refuse(codeNoVote, "this copy is not synced to the disk")
)

// Handlers returns the endpoints to register.
func (s *Service) Handlers() map[string]peer.Handler {
	return map[string]peer.Handler{
		EndpointVote: s.serveVote, EndpointConduct: s.serveConduct,
		EndpointPing: func(context.Context, ring.NodeID, []byte) ([]byte, error) { return nil, nil },
	}
}

// FastHandlers are asked before Handlers.
func (s *Service) FastHandlers() map[string]peer.FastHandler {
	return map[string]peer.FastHandler{EndpointVote: s.voteFast}
}

// voteFast takes merges, and reads of copies that are in memory, if their epochs are known here.
func (s *Service) voteFast(_ ring.NodeID, body []byte, left time.Duration, reply func([]byte, error)) bool {
	c, err := decodeCall(body)
	if err != nil || !s.fence.Knows(c.newest) {
		return false
	}
	if c.phase != register.Reading {
		s.merge(&c, left, func(r report, err error) { reply(encoded(r, err)) })
		return true
	}
	k, err := s.admit(&c)
	if err != nil {
		return false
	}
	held, found := s.deps.Local.Recent(k, c.known)
	if found {
		reply(encoded(s.report(&c, k, held)))
	}
	return found
}

func (s *Service) serveVote(ctx context.Context, from ring.NodeID, body []byte) ([]byte, error) {
	c, err := decodeCall(body)
	if err != nil {
		return nil, peer.WithCode(codeMalformed, err)
	}
	if _, err := s.fence.Known(ctx, from, c.newest); err != nil {
		return nil, err
	}
	if c.phase == register.Reading {
		return encoded(s.read(&c))
	}
	answered := make(chan answer, 1)
	s.merge(&c, register.VoteLife, func(r report, err error) { answered <- answer{report: r, err: err} })
	a := <-answered
	return encoded(a.report, a.err)
}

func encoded(r report, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	return r.encode(), nil
}

// admit returns the key of a call, if this node is to take part.
func (s *Service) admit(c *call) (replica.Key, error) {
	s.begun.Add(1)
	if err := s.usable(c); err != nil {
		return replica.Key{}, err
	}
	e := s.deps.View.Epochs()
	k := replica.Key{Partition: e.Partition(c.bucket, c.key), Bucket: c.bucket, Key: c.key}
	if !e.Holds(k.Partition, s.deps.Self) {
		return k, errNoPrimary
	}
	return k, nil
}

// usable checks the epochs of a call (rule 13).
func (s *Service) usable(c *call) error {
	if err := s.fence.StillWritable(c.newest); err != nil {
		return err
	}
	return s.fence.StillLive(c.oldest)
}

func (s *Service) read(c *call) (report, error) {
	k, err := s.admit(c)
	if err != nil {
		return report{}, err
	}
	held, err := s.deps.Local.Get(k)
	if err != nil {
		return report{}, coded(err)
	}
	return s.report(c, k, held)
}

// merge stores a prepare or an accept, and calls done once. The store refuses a ballot of an earlier reap round (rule 9).
func (s *Service) merge(c *call, left time.Duration, done func(report, error)) {
	k, err := s.admit(c)
	if err != nil {
		done(report{}, err)
		return
	}
	how := replica.MergeOptions{Round: register.Round(c.ballot), Room: replica.RoomOfTombstone}
	if c.newValue {
		how.Room = replica.RoomOfClient
	}
	s.deps.Local.Merge(k, c.object, how, left, func(held Copy, err error) {
		switch {
		case errors.Is(err, replica.ErrStaleRound):
			done(report{round: held.Round, stale: true}, nil)
		case err != nil:
			done(report{}, coded(err))
		default:
			done(s.report(c, k, held))
		}
	})
}

// report tells what the copy holds after a read or a merge, if the copy may vote (rules 5 and 13).
func (s *Service) report(c *call, k replica.Key, held Copy) (report, error) {
	if err := s.usable(c); err != nil {
		return report{}, err
	}
	switch {
	case held.Damaged, held.Filling && s.deps.View.Epochs().Base().IsPrimary(k.Partition, s.deps.Self):
		return report{}, errDamaged
	case held.Unsynced:
		return report{}, errUnsynced
	}
	r := report{round: held.Round}
	r.Before, r.Clock = register.Promise(held.Before), s.deps.Now().UnixMilli()
	switch {
	case c.phase == register.Accepting:
		r.Object.Context = held.Object.Context
	case c.phase == register.Reading && held.Digest == c.known:
		r.same = true
	default:
		r.Object = held.Object
	}
	return r, nil
}
