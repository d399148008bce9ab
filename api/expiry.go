package api

import (
	"fmt"
	"strings"
	"time"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/internal/catalog/buckets"
	"github.com/dunlindb/dunlin/vclock"
)

// headerExpires is set on a value that expires.
const headerExpires = "Dunlin-Expires"

// expires renders when a value expires; "" for never.
func expires(v *vclock.Sibling) string {
	if v.Expiry == 0 {
		return ""
	}
	return time.UnixMilli(v.Expiry).UTC().Format(time.RFC3339Nano)
}

// parseExpires reads what expires renders, in Unix milliseconds. The instant is as far from now as a ttl may be.
func parseExpires(s string, now time.Time) (int64, *web.Problem) {
	t, err := time.Parse(time.RFC3339, s)
	if err != nil {
		return 0, web.BadParameter("expires", fmt.Sprintf("expires=%q; use an instant such as %s, or the parameter ttl",
			web.Shorten(s), now.Add(time.Hour).UTC().Format(time.RFC3339)))
	}
	switch left := t.Sub(now); {
	case left < buckets.MinTTL:
		return 0, web.BadParameter("expires", "expires="+s+" has passed: the value would never be seen")
	case left > buckets.MaxTTL:
		return 0, web.BadParameter("expires", fmt.Sprintf("expires=%s is more than %s away; leave it out for a value that never expires", s, buckets.MaxTTL))
	}
	return t.UnixMilli(), nil
}

// expiryOf reads the parameter expires of a PUT. It returns 0 if the request has none.
func (a *api) expiryOf(q web.Query) (int64, *web.Problem) {
	s, given := q.Get("expires")
	if !given {
		return 0, nil
	}
	if _, both := q.Get("ttl"); both {
		return 0, web.BadParameter("ttl", "ttl and expires both set the expiry; give one of them")
	}
	return parseExpires(strings.ReplaceAll(s, " ", "+"), a.deps.Now()) // in a URL, the + of an offset stands for a space
}
