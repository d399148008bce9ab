package changelog

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"

	"github.com/cespare/xxhash/v2"
)

// Keyspaces of the index. Numbers are big endian, and each value ends with a checksum of its key and itself.
//
//	e | log (8) | number (8)           an entry: time (8), slice (2), key
//	e | id (8) | due (8) | hash (16)   an alarm: slice (2), key. Release 0.4 takes alarms for entries of an ended log, and deletes them
//	f | bucket                         the head of the bucket's log, in JSON
const (
	SpaceEntry = 'e'
	SpaceHead  = 'f'

	entryKeySize = 1 + 8 + 8
	entryFields  = 8 + 2
	sumSize      = 4

	alarmHashSize = 16
	alarmKeySize  = entryKeySize + alarmHashSize
)

var errChecksum = errors.New("the checksum does not match")

// entry says that the store's copy of a key has changed.
type entry struct {
	number uint64
	time   int64 // Unix milliseconds
	slice  int
	key    []byte
}

// EntrySize returns the bytes of the index's key and value for an entry.
func EntrySize(key int) int { return entryKeySize + entryFields + key + sumSize }

func entryPrefix(log uint64) []byte { return entryKey(log, 0)[:1+8] }

func entryKey(log, number uint64) []byte {
	return appendEntryKey(make([]byte, 0, entryKeySize), log, number)
}

func appendEntryKey(b []byte, log, number uint64) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(append(b, SpaceEntry), log), number)
}

func encodeEntry(log, number uint64, time int64, slice int, key string) (k, v []byte) {
	b := appendEntryKey(make([]byte, 0, EntrySize(len(key))), log, number)
	b = binary.BigEndian.AppendUint64(b, uint64(time))
	b = append(binary.BigEndian.AppendUint16(b, uint16(slice)), key...)
	b = binary.BigEndian.AppendUint32(b, uint32(xxhash.Sum64(b)))
	return b[:entryKeySize:entryKeySize], b[entryKeySize:]
}

// decodeEntry reads an entry, whose key then points into v. With an error it still returns the number, as far as k has one.
func decodeEntry(k, v []byte) (e entry, err error) {
	if len(k) != entryKeySize {
		return e, errChecksum
	}
	e.number = binary.BigEndian.Uint64(k[1+8:])
	if v, err = checked(k, v); err != nil || len(v) < entryFields {
		return e, errChecksum
	}
	e.time, e.slice, e.key = int64(binary.BigEndian.Uint64(v)), int(binary.BigEndian.Uint16(v[8:])), v[entryFields:]
	return e, nil
}

// alarmOf names the alarm of a key. The key itself is in the value: release 0.4 deletes 1,000 alarms in one transaction.
func alarmOf(due int64, key string) alarm {
	sum := sha256.Sum256([]byte(key))
	return alarm{due, [alarmHashSize]byte(sum[:])}
}

func alarmKey(id uint64, a alarm) []byte {
	return append(appendEntryKey(make([]byte, 0, alarmKeySize), id, uint64(a.due)), a.hash[:]...)
}

// AlarmSize returns the bytes of the index's key and value for an alarm.
func AlarmSize(key int) int { return alarmKeySize + 2 + key + sumSize }

func encodeAlarm(id uint64, due int64, slice int, key string) (k, v []byte) {
	k = alarmKey(id, alarmOf(due, key))
	v = append(binary.BigEndian.AppendUint16(make([]byte, 0, AlarmSize(len(key))-len(k)), uint16(slice)), key...)
	return k, binary.BigEndian.AppendUint32(v, checksum(k, v))
}

// decodeAlarm reads an alarm. With an error it still returns the alarm's name, as far as k has one.
func decodeAlarm(k, v []byte) (a alarm, of Expiring, err error) {
	if len(k) != alarmKeySize {
		return a, of, errChecksum
	}
	a = alarm{int64(binary.BigEndian.Uint64(k[1+8:])), [alarmHashSize]byte(k[entryKeySize:])}
	if v, err = checked(k, v); err != nil || len(v) < 2 {
		return a, of, errChecksum
	}
	return a, Expiring{Slice: int(binary.BigEndian.Uint16(v)), Key: string(v[2:])}, nil
}

func headKey(bucket string) []byte { return append([]byte{SpaceHead}, bucket...) }

func encodeHead(bucket string, h head) (k, v []byte, err error) {
	if v, err = json.Marshal(h); err != nil {
		return nil, nil, err
	}
	k = headKey(bucket)
	return k, binary.BigEndian.AppendUint32(v, checksum(k, v)), nil
}

func decodeHead(k, v []byte) (h head, err error) {
	if v, err = checked(k, v); err != nil {
		return head{}, err
	}
	if err := json.Unmarshal(v, &h); err != nil {
		return head{}, err
	}
	return h, nil
}

func checksum(k, v []byte) uint32 {
	var h xxhash.Digest
	h.Reset()
	h.Write(k)
	h.Write(v)
	return uint32(h.Sum64())
}

// checked returns a value without its checksum.
func checked(k, v []byte) ([]byte, error) {
	n := len(v) - sumSize
	if n < 0 || checksum(k, v[:n]) != binary.BigEndian.Uint32(v[n:]) {
		return nil, errChecksum
	}
	return v[:n], nil
}
