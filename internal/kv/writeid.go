package kv

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/dunlindb/dunlin/vclock"
)

// newID names the write by its Idempotency-Key and a hash of the request. Without such a key the name is random.
func (w *Write) newID() vclock.WriteID {
	if w.IdempotencyKey == "" {
		return randomID()
	}
	op := "put"
	if w.Delete {
		op = "delete"
	}
	return clientID(w.IdempotencyKey, []byte(op), []byte(w.Bucket), []byte(w.Key), []byte(w.ContentType), w.Value)
}

// maxAttemptAge bounds how far the clock of a client can set a write's stamp back.
const maxAttemptAge = 10 * time.Minute

// firstAttempt returns coordinator.PutRequest.FirstAttempt. An Idempotency-Key that begins with a UUID of version 7 has that date.
// A proxy that resends the request resends the date, too.
func (p *plain) firstAttempt(w *Write) int64 {
	const length = 36
	key := strings.TrimPrefix(w.IdempotencyKey, `"`) // some libraries send the header as a quoted string
	if !p.lastWriteWins || len(key) < length {
		return 0
	}
	id, err := uuid.Parse(key[:length])
	if err != nil || id.Version() != 7 || id.Variant() != uuid.RFC4122 {
		return 0
	}
	first, now := time.Unix(id.Time().UnixTime()), p.now()
	switch {
	case now.Sub(first).Abs() <= maxAttemptAge:
		return first.UnixMilli()
	case w.Since != nil: // a retry of unknown age
		return 0
	}
	return now.UnixMilli() // the client's clock is wrong
}

func randomID() (id vclock.WriteID) {
	_, _ = rand.Read(id.Key[:]) // never fails
	return id
}

// clientID names a request by its Idempotency-Key and a hash of its parts.
func clientID(idempotencyKey string, request ...[]byte) vclock.WriteID {
	id := vclock.WriteID{Client: true}
	key := sha256.Sum256([]byte(idempotencyKey))
	copy(id.Key[:], key[:])
	h := sha256.New()
	for _, part := range request {
		var n [8]byte
		binary.BigEndian.PutUint64(n[:], uint64(len(part)))
		h.Write(n[:])
		h.Write(part)
	}
	copy(id.Body[:], h.Sum(nil))
	return id
}

// FreshKey returns a key for a value that the client does not name. Such keys sort by time. With an Idempotency-Key, every node
// returns the same key, so that a retry meets its first attempt.
func FreshKey(bucket, idempotencyKey string) string {
	if idempotencyKey == "" {
		return uuid.Must(uuid.NewV7()).String()
	}
	h := sha256.New()
	fmt.Fprintf(h, "post\x00%s\x00%s", bucket, idempotencyKey)
	return "idem-" + hex.EncodeToString(h.Sum(nil)[:16])
}
