package replica

import "github.com/dunlindb/dunlin/vclock"

// Merge is one of several objects that a store merges at once.
type Merge struct {
	Key    Key
	Object vclock.Object
	MergeOptions
}
