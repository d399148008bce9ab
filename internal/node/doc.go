// Package node connects the parts: it builds one node from its settings, starts its parts in order and stops them in
// reverse, routes the endpoints between nodes, and serves clients. What a node does with its data when it starts, joins or
// leaves is in internal/node/lifecycle.
//
// Everything that touches the world comes in through Deps, so that a simulator can run whole nodes in memory.
package node
