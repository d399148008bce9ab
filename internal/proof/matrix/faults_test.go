package matrix

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"sync/atomic"
	"testing"

	"github.com/dunlindb/dunlin/internal/proof/testlab"
)

// fault is a column of the matrix.
type fault struct {
	name       string
	action     string // for the laboratory. Empty: n1 stays healthy, and a staller stands before it
	probesPass bool   // the staller spares /readyz and /livez, as a balancer with one bad node does
}

var (
	cutOff = fault{name: "cut", action: "cut?from=n1"} // n1 answers clients, but reaches no other node
	faults = []fault{
		{name: "killed", action: "nodes/n1/kill"},
		{name: "frozen", action: "nodes/n1/freeze"},
		cutOff,
		{name: "half"},
		{name: "stall", probesPass: true},
	}
)

// away reports whether the other nodes lose n1, too.
func (f fault) away() bool { return f.action != "" }

// staller is a proxy before a node. While it is broken, the node still runs each request, but the client gets half of the answer
// and then silence.
type staller struct {
	url    string
	broken atomic.Bool
}

// halfAnswer carries the bytes to send from the proxy's ModifyResponse to its ErrorHandler.
type halfAnswer []byte

func (halfAnswer) Error() string { return "half an answer" }

func newStaller(t *testing.T, node string, probesPass bool) *staller {
	s := &staller{}
	transport := &http.Transport{DisableCompression: true}
	server := httptest.NewServer(&httputil.ReverseProxy{
		Transport: transport,
		Rewrite:   func(r *httputil.ProxyRequest) { r.SetURL(&url.URL{Scheme: "http", Host: node}) },
		ModifyResponse: func(resp *http.Response) error {
			path := resp.Request.URL.Path
			if !s.broken.Load() || probesPass && (path == "/readyz" || path == "/livez") {
				return nil
			}
			half, err := testlab.Half(resp)
			if err != nil {
				return err
			}
			return halfAnswer(half)
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			conn, _, hijackErr := http.NewResponseController(w).Hijack()
			if hijackErr != nil {
				return // the client has left
			}
			defer conn.Close()
			if half, ok := err.(halfAnswer); ok {
				_, _ = conn.Write(half)
				_, _ = io.Copy(io.Discard, conn) // until the client hangs up
			}
		},
	})
	t.Cleanup(func() {
		server.CloseClientConnections()
		server.Close()
		transport.CloseIdleConnections()
	})
	s.url = server.URL
	return s
}
