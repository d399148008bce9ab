package backup

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/client"
)

// While a member is down, a node answers 202 to each request that names a type. A restore must go on nevertheless.
func TestATypeDoesNotWaitForMembersThatAreDown(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); strings.Contains(string(body), `"type"`) {
			w.WriteHeader(http.StatusAccepted)
		}
		_, _ = io.WriteString(w, `{}`)
	}))
	defer node.Close()
	c := must(client.New([]string{node.URL}, client.Options{}))
	defer c.Close()
	p := client.Properties{"type": "counter"}
	if err := SetProperties(t.Context(), c, c.Bucket("views"), p); err != nil || p["type"] != "counter" {
		t.Errorf("%v; the caller's properties are %v", err, p)
	}
}
