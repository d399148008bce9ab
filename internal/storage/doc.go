// Package storage is one node's durable copy: which object it holds for a key, on this disk, and nothing else. It
// knows no peer, no quorum, no ring and no bucket property; it is told the partition of every key. Beside records it
// keeps hints, which are objects for nodes that could not be reached, and what repair and reaping need: reap rounds,
// marks of partitions and Merkle sums.
//
// # Layers
//
// Store is a thin type over four layers and five jobs. Each of these types embeds a lower one, so the compiler refuses a call upwards
// or to another job. A helper type, such as a shard or a lister, holds only its own layer. Every layer names its receiver s, for
// store.
//
//	files       type              embeds          purpose
//	store*      Store             writer, jobs    opens and closes the layers, and reports their status
//
//	hint*       hintStore         writer          keeps writes for other nodes
//	reap*       reaping           writer          confirms and removes tombstones
//	ownership*  ownership         recounter       drops partitions, and gives buckets their own
//	recount*    recounter         writer          builds the Merkle sums, and scrubs the disk
//	gc*         garbageCollector  writer          frees the space of replaced records
//
//	write*      writer            reader          queues writes, and commits them in batches
//	read*       reader            partitionState  reads, scans and lists records
//	partition*  partitionState    engine          keeps marks, rounds, sums and counters in memory
//	engine*     engine                            commits to the journal and the index, and recovers both
//
// The engine owns the journal (journal*) and uses the data directory (dir*). All layers share the remaining files, which hold no layer:
// options, errors, metrics, the keys of the index, the rules of pruning, and the turns of long scans.
//
// # Writing
//
// Keys are dealt to shards by hash. A shard is one goroutine: it drains its queue, reads every key of the batch
// once, applies mints and merges in memory in the order of arrival, commits all of it at once, and only then
// answers everybody. So a key is changed atomically without a lock, and one fsync serves the whole batch.
//
// A commit is written to the journal first, with the values, which stay there; then the index gets to know where they are.
//
// # Invariants
//
//   - An acknowledgement is given after the commit, never before; with Fsync, after the commit was synced.
//   - Batch k+1 of a shard reads nothing before batch k is committed or has failed.
//   - A batch that failed may or may not be on the disk. Nothing of it is kept in memory, its keys are written
//     again before they are acknowledged, and the shard takes a new incarnation, so that no dot is minted twice.
//   - A record that cannot be read is an error (ErrCorrupt), never an absent key. A merge onto it makes it
//     readable but incomplete, until a merge says that it carries what all other primaries hold.
//   - A partition's reap round only grows. What was read in an earlier round than the store is in is refused in the
//     step that would store it; what is read is given out with the round it was read in, or an earlier one.
//   - A round is entered, and a record reaped, while all shards stand between two batches.
//   - A partition that is being dropped is neither read nor written, from the durable note on to the end, over restarts.
//   - Merkle sums and hint counters follow what the index shows: they change after a commit, and after a failed one by
//     looking. What cannot be told is counted anew.
//   - The index is trusted for speed only: every record has its own magic, length and checksum. What it had not written to its
//     tables when the process ended comes from the journal.
//   - While the names count as complete, every record has its name. A name may lack its record.
//   - The filter of keys has each key before a commit creates its record.
//   - A directory has short records only after dunlin.json durably says format 3.
//   - A segment of the journal is deleted when the index refers to nothing in it and no crash needs it any more.
//
// # Files
//
// OpenDir gives the data directory: a lock, the marker dunlin.json, state/ for small files of other packages, journal/, and
// data/ for the index. See Dir.
//
// # Parts
//
// Package index keeps small values in the order of their keys, on badger, and changelog notes changed keys for followers.
// Package record encodes a record, cache keeps recently used records in memory, and diskguard refuses writes before the disk is full.
// Package names orders a bucket's keys for listings, and seen rules out keys that the store cannot have.
// Package agenda remembers where work is due, and sweep decides what a record may lose.
//
// # Goroutines
//
// A Store owns one goroutine a shard, one that finishes what was being dropped, one that collects the journal's garbage, one that
// rebuilds the names, and one that builds the Merkle trees and counts anew what has become doubtful.
// Another one makes room while the disk is short. The caller of Sweeper.Run owns that goroutine.
// Close stops the store's own goroutines, and waits for them.
package storage
