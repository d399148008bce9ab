package replica

// Usage is what a bucket holds in some partitions. Tombstones and hints do not count.
type Usage struct {
	Keys    int64
	Bytes   int64 // of the names and the encoded objects
	Expired int64 // further bytes, of values that are known to have expired and are still stored
}

// Add returns the sum.
func (u Usage) Add(v Usage) Usage {
	return Usage{u.Keys + v.Keys, u.Bytes + v.Bytes, u.Expired + v.Expired}
}
