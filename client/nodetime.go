package client

import (
	"context"
	"net/http"
	"time"
)

// Clock returns the time of a node, or of a proxy before it, to the second. It is zero if the answer names none.
func (c *Client) Clock(ctx context.Context) (time.Time, error) {
	hidden := []int{http.StatusUnauthorized, http.StatusForbidden, http.StatusNotFound}
	a, err := c.do(ctx, &request{method: http.MethodGet, path: "/livez", repeat: true, accept: hidden})
	if err != nil {
		return time.Time{}, err
	}
	at, _ := http.ParseTime(a.header.Get("Date"))
	return at, nil
}
