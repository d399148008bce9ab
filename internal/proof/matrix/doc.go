// Package matrix tests the real program and the Go client while one node has a fault. It has only tests.
//
// Each command gets three URLs, and the first is that of the faulty node. A row is a use of a command, and a column is a fault.
// A cell is right if the command ends, and if its output and the cluster show the right result. Time limits only separate a
// command that ends from one that hangs: a fault lasts until the cell is judged.
package matrix
