// Package backup saves the buckets and users of a running cluster, and restores them into any other. It is an ordinary
// client: it reads by listings and writes by batches, so a backup depends on no node's files.
//
// A backup is a sequence of parts, each with a checksum; format.go describes them. A part is written whole or is ignored,
// so an interrupted backup continues after its last whole part. Restore checks all parts before its first write.
// It keeps no record of its progress: a second run reads the cluster to find what is missing.
//
// The catalogue records what a backup lacks; scope.go and replace.go decide which backups are refused. A bucket that cannot be
// read makes the backup incomplete, and such a backup never displaces a fuller one. SaveDated adds a backup to a Shelf,
// and removes older ones of the same cluster and selection only after the new one has verified.
//
// All goroutines end before the function that started them returns. Errors name options by the flags of dunlin backup
// and dunlin restore.
package backup
