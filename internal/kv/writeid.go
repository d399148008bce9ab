package kv

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"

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
