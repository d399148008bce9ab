package client_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"github.com/dunlindb/dunlin/client"
)

func TestAnIdempotencyKeyHasThePresentTime(t *testing.T) {
	client.NewIdempotencyKey() // the bubble then sets the clock back
	synctest.Test(t, func(t *testing.T) {
		key := client.NewIdempotencyKey()
		id, err := uuid.Parse(key)
		if err != nil || id.String() != key || id.Version() != 7 || id.Variant() != uuid.RFC4122 {
			t.Fatalf("%s is no canonical UUID of version 7: %v", key, err)
		}
		if at := time.Unix(id.Time().UnixTime()); !at.Equal(time.Now()) {
			t.Errorf("%s has the time %s", key, at)
		}
		if key == client.NewIdempotencyKey() {
			t.Error("two keys of one millisecond are equal")
		}
	})
}
