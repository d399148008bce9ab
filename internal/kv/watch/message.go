package watch

import "github.com/dunlindb/dunlin/internal/wire"

// Both endpoints take a key, and answer with no bytes.
const (
	endpointAdd  = "watch.add"
	endpointWake = "watch.wake"
)

// Format 2 names a log's prefix. Release 0.4 reads it as format 1, in which the empty key stands for all prefixes.
const (
	keyFormat = 1
	logFormat = 2
	maxKey    = 1024 // bytes
)

func (k *Key) fields(hasPrefix *bool) []any {
	return []any{logFormat, &k.Bucket, wire.Max(maxKey, &k.Key), hasPrefix, wire.Max(maxKey, &k.Prefix)}
}

func encodeKey(k Key) []byte {
	hasPrefix := k.Key == ""
	if !hasPrefix {
		return wire.Marshal(keyFormat, &k.Bucket, &k.Key)
	}
	return wire.Marshal(k.fields(&hasPrefix)...)
}

// decodeKey reads a key. anyPrefix reports that it stands for all prefixes of a log.
func decodeKey(b []byte) (k Key, anyPrefix bool, err error) {
	var hasPrefix bool
	err = wire.UnmarshalFormats(b, k.fields(&hasPrefix), 3)
	return k, k.Key == "" && !hasPrefix, err
}
