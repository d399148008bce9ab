// Package strong serves the keys of strong buckets: each is a linearizable register over its primaries, without a leader.
// DESIGN.md has the protocol, and internal/model/register makes its decisions. This package sends, waits and retries.
//
// It knows its disk, its peers and the ring only through Local, peer.Detector and View.
//
// Invariants: a copy votes only if it is whole and synced, and the request's epochs are still usable after the read or merge.
// A remembered ballot is used at most once.
//
// Goroutines: a request runs on its caller's. Only the fence starts others, and Close waits for them.
package strong
