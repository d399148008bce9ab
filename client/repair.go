package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
)

// Repair is how far the full repair of one node has come.
type Repair struct {
	State            string  `json:"state"` // none, running or done
	Started          string  `json:"started"`
	Finished         string  `json:"finished"`
	Done             int     `json:"done"`  // partitions compared with all their other replicas
	Total            int     `json:"total"` // partitions
	KeysCompared     int64   `json:"keys_compared"`
	KeysSent         int64   `json:"keys_sent"`
	KeysReceived     int64   `json:"keys_received"`
	Bytes            int64   `json:"bytes"`
	Unrepaired       int     `json:"unrepaired"`
	RemainingSeconds float64 `json:"remaining_seconds"` // an estimate
	LastError        string  `json:"last_error"`
	// WaitingFor are the members that the rest waits for, because they do not answer.
	WaitingFor       []string `json:"waiting_for"`
	MarkedPartitions int      `json:"marked_partitions"`
}

// StartRepair makes the node that answers compare all keys of its partitions, or of one, with their other
// replicas. A negative partition is all of them. One that runs already with the same partitions goes on.
func (c *Client) StartRepair(ctx context.Context, partition int) error {
	return c.StartRepairAt(ctx, "", partition)
}

// StartRepairAt is StartRepair for the node of that name, which the node that answers asks. Nodes of the first releases
// refuse that.
func (c *Client) StartRepairAt(ctx context.Context, node string, partition int) error {
	r := &request{method: http.MethodPost, path: "/cluster/repair", query: url.Values{}, repeat: true}
	if node != "" {
		r.query.Set("node", node)
	}
	if partition >= 0 {
		r.query.Set("partition", strconv.Itoa(partition))
	}
	_, err := c.do(ctx, r)
	return err
}

// RepairProgress returns how far the repair of the node that answers has come. With several endpoints, use RepairProgressAt.
func (c *Client) RepairProgress(ctx context.Context) (Repair, error) {
	return c.RepairProgressAt(ctx, "")
}

// RepairProgressAt is RepairProgress for the node of that name, which the node that answers asks.
func (c *Client) RepairProgressAt(ctx context.Context, node string) (Repair, error) {
	var out Repair
	q := url.Values{}
	if node != "" {
		q.Set("node", node)
	}
	return out, c.getInto(ctx, "/cluster/repair", q, &out)
}
