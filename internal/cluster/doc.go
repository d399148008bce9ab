// Package cluster answers two questions and never confuses them: who owns partitions (the layout: explicit,
// numbered, persisted) and who answers now (liveness and addresses, by memberlist).
//
// A crash, a cut or a silent peer changes Alive and nothing else; only a layout moves ownership. The package
// founds the first layout by a vote of the nodes that the seeds list names, keeps layout, votes, start ids and
// peers on disk through State, finds lost peers again, and recognises a data directory that was rolled back or
// copied. Its part epochs has the rules for plans and progress, without I/O.
//
// It must not know storage, transport, HTTP, keys or quorums. It is the only package that imports memberlist.
//
// Invariants:
//   - A node votes at most once in the life of its directory, and the vote is on disk before it is published.
//   - A layout is on disk before Ring returns it.
//   - A start id is on disk before it is published; a peer's new start id is on disk before its hello is accepted.
//   - What memberlist's callbacks see is copied and queued; nothing of ours runs under memberlist's locks but
//     the decoding of a node's metadata.
//
// Goroutines: Start starts nine, and Stop and Kill wait for them.
//   - run is the event loop. It applies gossip, founds the cluster, advances the epochs and calls subscribers.
//   - saver stores the addresses and the journal positions of peers.
//   - enforceOutages stores why the node is out of service, and closes the gossip of a copy.
//   - rejoin looks for seeds and lost peers.
//   - adopter prepares this node for new epochs and adopts them.
//   - asker fetches the live epochs of peers.
//   - joiner asks the members to admit this node.
//   - admitter proposes layouts for the nodes that have asked.
//   - Room.report sends reports while this node lacks room for a change.
//
// Single calls to peers run in short goroutines, for which Stop and Kill wait, too. memberlist has its own.
package cluster
