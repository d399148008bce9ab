// Package bulk moves many records between files and a cluster. It knows the cluster only through package client, and
// leaves flags and printing to its callers.
//
// A Writer sends records in batches. It keeps the order of the writes of each key, repeats failed writes under the
// same Idempotency-Key, and holds a bounded number of bytes. It owns one goroutine for each concurrent request; Close
// waits for them.
package bulk
