// Package bulk moves many records between files and a cluster. It knows the cluster only through package client, and
// leaves flags and printing to its callers.
//
// A Writer sends records in batches. It keeps the order of the writes of each key, repeats failed writes under the
// same Idempotency-Key, and holds a bounded number of bytes. It owns one goroutine for each concurrent request; Close
// waits for them. Before a write that depends on what a key holds, it reads every replica, or a majority if one is away.
//
// An Import reads NDJSON, JSON or a table and gives the records to a Writer. It stores what the input says, or names
// what it leaves out. A run can be killed at any time. The next run passes over the finished records, unless the input
// or the bucket is another one by then. It compares all other records with their keys.
//
// Export writes a bucket in a form that an Import reads back byte for byte.
package bulk
