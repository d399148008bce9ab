// Package staleness predicts how often a read misses a write that was acknowledged some time before, for each R and W. It goes by
// sampled writes: when their coordinators had the acknowledgement of each replica. No clock is compared with another one: every time
// is measured by one node, from one of its own events to another.
//
// The package is pure. It knows no network and no clock, and owns no goroutine.
package staleness
