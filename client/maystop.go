package client

import (
	"context"
	"errors"
	"net/url"
)

// StopVerdict says whether a node may be stopped. The texts are for people.
type StopVerdict struct {
	MayStop bool     `json:"may_stop"`
	Reason  string   `json:"reason"`
	Costs   []string `json:"costs,omitempty"` // of a yes: what fails or waits while the node is stopped
}

// MayStop asks whether the node with this name or id may be stopped now. A no is not an error, but an unknown name is. The error
// matches ErrNotFound if the node that answers runs release 0.5 or older. The answer is no lock: two callers may both get a yes.
func (c *Client) MayStop(ctx context.Context, node string) (StopVerdict, error) {
	var v StopVerdict
	if node == "" {
		return v, errors.New("client: the name of the node is empty")
	}
	_, err := c.getJSON(ctx, "/cluster/may-stop/"+url.PathEscape(node), nil, &v)
	if p, ok := errors.AsType[*Problem](err); ok && p.Type == "urn:dunlin:problem:may-not-stop" {
		return StopVerdict{Reason: p.Detail}, nil
	}
	return v, err
}
