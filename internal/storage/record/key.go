package record

import (
	"bytes"
	"encoding/binary"
	"errors"

	"github.com/dunlindb/dunlin/internal/model/replica"
)

// Space is the first byte of the index key of every record.
const Space = 'o'

// EncodeKey returns the index key of a record: Space, the partition in two bytes, the bucket, a zero byte and the key.
func EncodeKey(k replica.Key) []byte {
	b := AppendRange(make([]byte, 0, 4+len(k.Bucket)+len(k.Key)), k.Partition, k.Bucket)
	return append(b, k.Key...)
}

// AppendRange appends the prefix that all index keys of a bucket in a partition share.
func AppendRange(b []byte, partition int, bucket string) []byte {
	b = append(b, Space)
	b = binary.BigEndian.AppendUint16(b, uint16(partition))
	b = append(b, bucket...)
	return append(b, 0)
}

// DecodeKey is the inverse of EncodeKey.
func DecodeKey(b []byte) (replica.Key, error) {
	if len(b) < 4 || b[0] != Space {
		return replica.Key{}, errors.New("not the key of a record")
	}
	bucket, key, ok := bytes.Cut(b[3:], []byte{0})
	if !ok {
		return replica.Key{}, errors.New("key of a record without a bucket")
	}
	return replica.Key{Partition: int(binary.BigEndian.Uint16(b[1:])), Bucket: string(bucket), Key: string(key)}, nil
}
