package admin

import (
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/internal/config"
)

type usageJSON struct {
	Keys     int64 `json:"keys"`
	Bytes    int64 `json:"bytes"`
	Complete bool  `json:"complete"` // false: Keys and Bytes are estimates
	Full     bool  `json:"full"`     // Bytes has reached max_size
}

// addUsage gives each bucket its usage, if the request asks for that.
func (a *API) addUsage(r *http.Request, q web.Query, buckets []propertiesJSON) *web.Problem {
	if wanted, p := q.Boolean("usage", false); p != nil || !wanted || a.deps.Usage == nil {
		return p
	}
	names := make([]string, len(buckets))
	for i, b := range buckets {
		names[i] = b.Bucket
	}
	ctx, cancel := a.deps.Timeouts.Working(r.Context(), a.deps.DefaultTimeout)
	defer cancel()
	for i, f := range a.deps.Usage(ctx, names) {
		keys, bytes := f.Estimate()
		limit := a.deps.Buckets.Get(names[i]).MaxSize
		buckets[i].Usage = &usageJSON{Keys: keys, Bytes: bytes, Complete: f.Complete(), Full: limit > 0 && bytes >= limit}
	}
	return nil
}

// sizeProperty reads a number of bytes, or a text such as 20GiB. It refuses 0, which could mean no room or no limit.
func sizeProperty(name string, value json.RawMessage) (*int64, *web.Problem) {
	var text string
	if json.Unmarshal(value, &text) != nil {
		text = string(value)
	}
	if text == "" || text == "none" {
		return new(int64), nil
	}
	var size config.Size
	if err := size.UnmarshalText([]byte(text)); err != nil || size == 0 {
		return nil, web.BadParameter(name,
			fmt.Sprintf("%s=%q is no size above 0; use one such as 500MB or 20GiB, or null for no limit", name, web.Shorten(text)))
	}
	return new(int64(size)), nil
}

// SizeText returns a short and exact form of a number of bytes, such as 20GiB or 500MB.
func SizeText(bytes int64) string {
	text := config.Size(bytes).String()
	for _, unit := range []string{"kB", "MB", "GB", "TB"} {
		if bytes%1000 != 0 {
			break
		}
		bytes /= 1000
		if decimal := fmt.Sprint(bytes, unit); len(decimal) < len(text) {
			text = decimal
		}
	}
	return text
}
