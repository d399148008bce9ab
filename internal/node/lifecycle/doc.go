// Package lifecycle takes a node's data through starts, changes of members and its own leave.
//
// After a start it asks the other members whether the data directory is the latest one, and keeps the node out of service
// until then (Gate). It prepares the store for each new epoch, reports what the node still lacks, drops partitions that
// other nodes own now, and hands over what only this node knows before the node leaves. internal/cluster decides the
// epochs, and its DESIGN.md has the reasons for these steps.
//
// It must not know HTTP, settings or how the parts are built.
//
// Invariants:
//   - A directory that may be an older copy counts in no read, exchanges no keys and enters no reap round.
//   - A node enters the reap round of a partition that it gains while it holds nothing of that partition.
//   - A node drops partitions of other nodes only while it knows of a single epoch.
//   - A node empties a copy of a live epoch only if nobody will ever read by that epoch.
//
// Goroutines: Start starts five, which verify the directory, drop partitions, make room, hand over settings and note epochs.
// Close waits for them.
package lifecycle
