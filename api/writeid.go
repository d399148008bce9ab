package api

import (
	"fmt"
	"net/http"

	"github.com/dunlindb/dunlin/api/web"
)

const (
	headerIdempotency = "Idempotency-Key"
	maxIdempotencyKey = 255
)

// checkIdempotencyKey wants 1 to 255 printable ASCII characters.
func checkIdempotencyKey(s string) *web.Problem {
	bad := len(s) < 1 || len(s) > maxIdempotencyKey
	for i := range len(s) {
		bad = bad || s[i] < ' ' || s[i] > '~'
	}
	if bad {
		return web.BadRequest(fmt.Sprintf("an Idempotency-Key has 1 to %d printable ASCII characters", maxIdempotencyKey)).About(headerIdempotency)
	}
	return nil
}

func idempotencyOf(h http.Header) (string, *web.Problem) {
	key, given, p := oneHeader(h, headerIdempotency)
	if p != nil || !given {
		return "", p
	}
	return key, checkIdempotencyKey(key)
}
