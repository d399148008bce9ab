package replica

import "errors"

// The errors of a node's copy, as the protocols see them. After any of them but ErrUncertain, nothing was stored.
var (
	// ErrFull means that the disk is too full to store the write.
	ErrFull = errors.New("the disk is full")
	// ErrOverloaded means that too many writes are waiting already.
	ErrOverloaded = errors.New("too many requests are waiting")
	// ErrCorrupt means that the copy of the key is damaged and cannot take part.
	ErrCorrupt = errors.New("this replica's copy is damaged")
	// ErrUncertain means that a write has failed, and may be stored all the same.
	ErrUncertain = errors.New("it is not known whether the write was stored")
	// ErrStaleRound means that the replica is in a later reap round than what it was given. The sender of an object reads its
	// own replica again.
	ErrStaleRound = errors.New("stale reap round")
	// ErrNoNames means that the replica cannot list keys in reverse yet.
	ErrNoNames = errors.New("the node is still building its index of names")
)
