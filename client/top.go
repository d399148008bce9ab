package client

import (
	"context"
	"encoding/base64"
	"net/url"
	"time"
)

// Top shows what has caused the load of the last minute. Buckets, Keys and Clients have up to 64 entries each, the heaviest first.
// Among very many names, the counts of an entry may be too low. They are never too high.
type Top struct {
	Nodes   []string      `json:"nodes"`   // whose requests are counted
	Missing []TopMissing  `json:"missing"` // whose requests are not
	Total   TopCounts     `json:"total"`   // exact
	Buckets []TopEntry    `json:"buckets"`
	Keys    []TopEntry    `json:"keys"`
	Clients []TopEntry    `json:"clients"`
	Slow    []SlowRequest `json:"slow"` // the last 100, of any age, the newest first
}

// TopMissing is a node that has not reported its requests.
type TopMissing struct {
	Node   string `json:"node"`
	Reason string `json:"reason"` // for people
}

// TopCounts is the load of some requests.
type TopCounts struct {
	Weight   int64 `json:"weight"`   // 1 for a request, 16 for a page of keys or changes, and 1 more for each 16 KiB
	Requests int64 `json:"requests"` // with the lines of batches and the pages of streams
	BytesIn  int64 `json:"bytes_in"`
	BytesOut int64 `json:"bytes_out"`
	Refused  int64 `json:"refused"` // requests that got 503 overloaded, or 507
}

// TopName says what an entry or a slow request is about. Fields that do not apply are empty.
type TopName struct {
	Bucket      string `json:"bucket,omitempty"`
	Key         string `json:"key,omitempty"`          // see RawKey
	KeyEncoding string `json:"key_encoding,omitempty"` // base64 if the key is not UTF-8
	Client      string `json:"client,omitempty"`       // a user, "(operator)", or an address without its port
}

// RawKey returns the decoded key, which may have any bytes.
func (n TopName) RawKey() string {
	if n.KeyEncoding == "base64" {
		if raw, err := base64.StdEncoding.DecodeString(n.Key); err == nil {
			return string(raw)
		}
	}
	return n.Key
}

// TopEntry is the load of one bucket, key or client.
type TopEntry struct {
	TopName
	TopCounts
}

// SlowRequest is a request that took over a second.
type SlowRequest struct {
	Time   time.Time `json:"time"` // when it ended
	Node   string    `json:"node"`
	Method string    `json:"method"`
	Route  string    `json:"route"` // such as /kv/{bucket}/{key}
	TopName
	Status   int   `json:"status"`    // 499: the client went away
	TookMS   int64 `json:"took_ms"`   // without the time for which a long poll or a stream was held
	QueuedMS int64 `json:"queued_ms"` // the part of TookMS that it waited for admission
}

// Top returns the load that clients have sent to the named node, or to all nodes if node is empty. It needs the right admin to all
// buckets.
func (c *Client) Top(ctx context.Context, node string) (Top, error) {
	q := url.Values{}
	if node != "" {
		q.Set("node", node)
	}
	var out Top
	err := c.getInto(ctx, "/cluster/top", q, &out)
	return out, err
}
