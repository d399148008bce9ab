package register

import "github.com/dunlindb/dunlin/vclock"

// A ballot is a reap round above a count, which may overflow into the round. A promise is a multiple of block, and is good for
// that many ballots.
const (
	block     = 256
	countBits = 24
)

// The context of a register has two fixed actors. Their node ids differ, so pruning takes neither.
var (
	promised = vclock.Actor{Node: [16]byte{15: 1}} // its counter is the promise; it has no sibling
	accepted = vclock.Actor{Node: [16]byte{15: 2}} // its counter is the ballot of the register's sibling
)

// Promise returns the promise in a context, or 0 if the key is no register.
func Promise(v vclock.VersionVector) uint64 { return v.Counter(promised) }

// Ballot returns the ballot of the state that a context covers, or 0 if there is none.
func Ballot(v vclock.VersionVector) uint64 { return v.Counter(accepted) }

// Round returns the reap round of a ballot. A store in a later round must refuse the ballot.
func Round(ballot uint64) uint64 { return ballot >> countBits }

// Reapable reports whether a record may be removed in a reap round (rule 10). Records of other buckets always may.
func Reapable(v vclock.VersionVector, round uint64) bool {
	promise := Promise(v)
	return promise == 0 || Round(promise)+2 <= round
}

// promiseOf returns the object that holds only the promise for a ballot's block.
func promiseOf(ballot uint64) vclock.Object {
	context := make(vclock.VersionVector, 1, 2)
	context[0] = vclock.Dot{Actor: promised, Counter: ballot - ballot%block}
	return vclock.Object{Context: context}
}
