package api

import (
	"fmt"
	"net/http"
)

const (
	headerIdempotency = "Idempotency-Key"
	maxIdempotencyKey = 255
)

// checkIdempotencyKey wants 1 to 255 printable ASCII characters.
func checkIdempotencyKey(s string) *problem {
	bad := len(s) < 1 || len(s) > maxIdempotencyKey
	for i := range len(s) {
		bad = bad || s[i] < ' ' || s[i] > '~'
	}
	if bad {
		return badRequest(fmt.Sprintf("an Idempotency-Key has 1 to %d printable ASCII characters", maxIdempotencyKey)).about(headerIdempotency)
	}
	return nil
}

func idempotencyOf(h http.Header) (string, *problem) {
	key, given, p := oneHeader(h, headerIdempotency)
	if p != nil || !given {
		return "", p
	}
	return key, checkIdempotencyKey(key)
}
