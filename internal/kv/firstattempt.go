package kv

import (
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"
)

// maxAttemptAge bounds how far the clock of a client can set a write's stamp back.
const maxAttemptAge = 10 * time.Minute

// firstAttempt returns coordinator.PutRequest.FirstAttempt, from the start of the Idempotency-Key. A proxy that resends the request
// resends that date, too.
func (p *plain) firstAttempt(w *Write) int64 {
	if !p.lastWriteWins || w.IdempotencyKey == "" || w.Conditions.Given() { // a condition keeps its need for R primaries
		return 0
	}
	key := strings.TrimPrefix(w.IdempotencyKey, `"`) // some libraries send the header as a quoted string
	first, isUUID := timeOfUUID(key)
	if !isUUID {
		first = timeOfDigits(key)
	}
	if p.now().Sub(first).Abs() > maxAttemptAge {
		return 0
	}
	return first.UnixMilli()
}

// timeOfUUID reads the UUID of version 7 with which a key begins.
func timeOfUUID(key string) (t time.Time, ok bool) {
	const length = 36
	if len(key) < length {
		return t, false
	}
	id, err := uuid.Parse(key[:length])
	if err != nil || id.Version() != 7 || id.Variant() != uuid.RFC4122 {
		return t, false
	}
	return time.Unix(id.Time().UnixTime()), true
}

// timeOfDigits reads the Unix milliseconds before a key's first hyphen, which proxies can write. nginx puts a point after the seconds.
// Any other key gives a time that is far from now.
func timeOfDigits(key string) time.Time {
	digits, _, _ := strings.Cut(key, "-")
	ms, err := strconv.ParseUint(strings.Replace(digits, ".", "", 1), 10, 48)
	if err != nil {
		return time.Time{}
	}
	return time.UnixMilli(int64(ms))
}
