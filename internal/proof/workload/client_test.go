package workload

import (
	"net/http"
	"testing"

	"github.com/dunlindb/dunlin/internal/proof/checker"
)

// acknowledger acknowledges every request with these headers.
type acknowledger http.Header

func (h acknowledger) RoundTrip(r *http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusNoContent, Header: http.Header(h), Body: http.NoBody, Request: r}, nil
}

// The checker lets a recorded retry bring its value back, so the workload records only a retry that may have written.
func TestARecognisedRetryGetsNoExcuse(t *testing.T) {
	for name, tc := range map[string]struct {
		mayMiss               bool
		repeated, coordinator string
		recorded              int
	}{
		"missed":        {true, "", "asked", 1},
		"recognised":    {true, "true", "asked", 0},
		"forwarded":     {true, "true", "other", 1},
		"must not miss": {false, "", "asked", 0},
	} {
		t.Run(name, func(t *testing.T) {
			node := Node{Name: "asked", URL: func() string { return "http://asked" }}
			transport := acknowledger{"Dunlin-Repeated": {tc.repeated}, "Dunlin-Node": {tc.coordinator}}
			history := &checker.History{}
			w := Start(Options{
				Nodes: []Node{node}, Client: func(int) *http.Client { return &http.Client{Transport: transport} }, Keys: 1, Bucket: "b", N: 3,
			}, history)
			c, _ := w.Guest().client(node)
			first := &checker.Operation{Kind: checker.Put, Bucket: "b", Key: "k", Value: "a", Idempotent: "a"}
			c.again(late{request: request{method: "PUT", path: "/kv/b/k", idempotency: "a"}, of: first, mayMiss: tc.mayMiss})
			w.Finish()
			if got := len(history.Operations); got != tc.recorded {
				t.Errorf("the history has %d retries, want %d", got, tc.recorded)
			}
		})
	}
}
