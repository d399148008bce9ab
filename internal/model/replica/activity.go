package replica

import "errors"

// ErrStalled ends the wait for a stalled disk. The write may still be stored.
var ErrStalled = errors.New("the disk of this node is stalled")

// DiskActivity counts a store's writes to its disk.
type DiskActivity struct {
	Open     int    // writes under way
	Ended    uint64 // writes that have ended, in any way
	Failed   uint64 // writes that have failed. A disk that is known to be full is not failing
	Failing  bool   // the last write has failed, or the store is refusing
	Refusing bool   // the store refuses all writes until it is opened anew
	Err      error  // of the last failure
}
