package watch

import "github.com/dunlindb/dunlin/internal/wire"

// Both endpoints take a key, and answer with no bytes.
const (
	endpointAdd  = "watch.add"
	endpointWake = "watch.wake"
)

const (
	format = 1
	maxKey = 1024 // bytes
)

func (k *Key) fields() []any { return []any{format, &k.Bucket, wire.Max(maxKey, &k.Key)} }

func encodeKey(k Key) []byte { return wire.Marshal(k.fields()...) }

func decodeKey(b []byte) (k Key, err error) {
	err = wire.UnmarshalFormats(b, k.fields())
	return k, err
}
