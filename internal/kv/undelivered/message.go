package undelivered

import (
	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/wire"
	"github.com/dunlindb/dunlin/ring"
)

// Endpoint takes a range, and returns the targets for which the node holds hints with live values in it. Release 0.4 does not know it.
const Endpoint = "hints.range"

const (
	format     = 1
	maxBucket  = 128
	maxKey     = 1024
	maxTargets = 4 * ring.MaxMembers // a target may be a former member
)

func questionFields(r *replica.KeyRange) []any {
	return []any{
		format, wire.Max(maxBucket, &r.Bucket), wire.Max(maxKey, &r.Prefix), wire.Max(maxKey, &r.After), wire.Max(maxKey, &r.Before),
	}
}

func encodeQuestion(r replica.KeyRange) []byte { return wire.Marshal(questionFields(&r)...) }

func decodeQuestion(b []byte) (r replica.KeyRange, err error) {
	err = wire.Unmarshal(b, questionFields(&r)...)
	return r, err
}

func answerFields(targets *[]ring.NodeID) []any { return []any{format, wire.Max(maxTargets, targets)} }

func encodeAnswer(targets []ring.NodeID) []byte { return wire.Marshal(answerFields(&targets)...) }

func decodeAnswer(b []byte) (targets []ring.NodeID, err error) {
	err = wire.Unmarshal(b, answerFields(&targets)...)
	return targets, err
}
