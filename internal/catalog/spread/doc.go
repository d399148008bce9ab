// Package spread keeps small named records on every node: on disk, in memory, and the same everywhere.
//
// Records of one name merge. Merging is commutative, associative and idempotent, so that nodes agree whatever order changes
// reach them in. A change is pushed to every live member at once; what a node missed it pulls from a random live peer within
// seconds, by comparing digests. A node that stops for good hands over what it alone knows.
//
// The package knows its disk and its peers only through Store and Caller, and nothing of what is in a record. Invariants: no
// record is ever replaced by one that knows less; readers take no lock and see one consistent snapshot.
//
// Goroutines: the pull loop, which Close stops and waits for; and one for each peer that a change or a Sync asks, which it
// waits for.
package spread
