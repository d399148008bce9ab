// Package buckets keeps the properties of buckets: the quorums, the conflict policy and the time to live that apply
// where a request says nothing.
//
// Every node holds all properties (internal/catalog/spread). The newest version of a bucket's properties wins: a hybrid-clock stamp, the
// node's id breaks ties.
//
// One table in properties.go describes each property. Patches, records, digests and the rules for older programs follow that table.
//
// The number of replicas is no property here: it belongs to the layout, since changing it under live quorums would
// let reads miss acknowledged writes.
//
// Readers take no lock and see one consistent snapshot.
//
// Goroutines: those of internal/catalog/spread, and one that learns which types every member holds. Close stops them and waits for them.
package buckets
