package replica

// KeyRange is the keys of a bucket that begin with Prefix, and sort between After and Before. An empty bound excludes no key.
type KeyRange struct{ Bucket, Prefix, After, Before string }
