package register

import "github.com/dunlindb/dunlin/vclock"

// A ballot is a reap round above a count, which may overflow into the round. A promise is a multiple of block, and is good for
// that many ballots.
const (
	block     = 256
	countBits = 24
)

// The floor of ballots rises with the clock, by one reap round in 4.7 s. That is faster than a reaper opens rounds. Clients may keep
// versions in floating-point numbers, so the floor ends well below 2^53.
const (
	ballotsPerMilli = 14 * block
	firstClock      = 946_684_800_000   // 2000-01-01
	lastClock       = 3_281_990_400_000 // 2074-01-01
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

// ReapRound returns the first reap round in which a record may be removed (rule 10). It is 0 for records of other buckets.
func ReapRound(v vclock.VersionVector) uint64 {
	promise := Promise(v)
	if promise == 0 {
		return 0
	}
	return Round(promise) + 2
}

// Reapable reports whether a record may be removed in a reap round.
func Reapable(v vclock.VersionVector, round uint64) bool { return ReapRound(v) <= round }

// floorAt returns the lowest promise for a clock in Unix milliseconds (rule 15). A clock outside the range is certainly wrong,
// and sets no floor.
func floorAt(now int64) uint64 {
	if now < firstClock || now >= lastClock {
		return 0
	}
	return uint64(now-firstClock) * ballotsPerMilli
}

// promiseOf returns the object that holds only the promise for a ballot's block.
func promiseOf(ballot uint64) vclock.Object {
	context := make(vclock.VersionVector, 1, 2)
	context[0] = vclock.Dot{Actor: promised, Counter: ballot - ballot%block}
	return vclock.Object{Context: context}
}
