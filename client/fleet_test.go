package client

import (
	"context"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"
)

// fault is the state of a node of a fleet.
type fault string

const (
	sound   fault = ""
	killed  fault = "killed"
	frozen  fault = "frozen"
	cutOff  fault = "cut off"        // probes and requests about keys get 503; the node answers all others by itself
	halfway fault = "half an answer" // every answer breaks off
	stalls  fault = "stalls"         // probes pass, and other requests get no answer
	breaks  fault = "breaks off"     // probes pass, and other answers break off
)

var faults = []fault{killed, frozen, cutOff, halfway, stalls, breaks}

// fleet is three fake nodes, a, b and c, for tests in virtual time.
type fleet struct {
	serve script // answers for a sound node; nil: 200 with an empty document

	mu       sync.Mutex
	faults   map[string]fault
	requests []*http.Request // all but probes
	probes   int
}

func (f *fleet) client(t *testing.T, opt Options) *Client {
	return scriptedWithProbes(t, opt, []string{"a", "b", "c"}, f.answer)
}

func (f *fleet) set(x fault, hosts ...string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.faults == nil {
		f.faults = map[string]fault{}
	}
	for _, host := range hosts {
		f.faults[host] = x
	}
}

// take returns the hosts that have got requests since the last call, such as "abc", and the number of probes.
func (f *fleet) take() (hosts string, probes int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	var b strings.Builder
	for _, r := range f.requests {
		b.WriteString(r.URL.Host)
	}
	probes, f.requests, f.probes = f.probes, nil, 0
	return b.String(), probes
}

func (f *fleet) answer(r *http.Request) (*http.Response, error) {
	f.mu.Lock()
	x, probe := f.faults[r.URL.Host], isProbe(r)
	if probe {
		f.probes++
	} else {
		f.requests = append(f.requests, r)
	}
	f.mu.Unlock()
	switch {
	case x == killed:
		return nil, refused()
	case x == frozen, x == stalls && !probe:
		return nil, hang(r.Context())
	case x == halfway, x == breaks && !probe:
		resp := reply(200, "")
		resp.Body = io.NopCloser(io.MultiReader(strings.NewReader("{"), readerFunc(func([]byte) (int, error) { return 0, hang(r.Context()) })))
		return resp, nil
	case x == cutOff && r.URL.Path == pathBatch:
		body, _ := io.ReadAll(r.Body)
		return reply(200, strings.Repeat(`{"status":503,"problem":{"outcome":"none"}}`+"\n", strings.Count(string(body), "\n"))), nil
	case x == cutOff && (probe || strings.HasPrefix(r.URL.Path, "/kv/")):
		return problem(503, OutcomeNone)(r)
	case f.serve != nil && !probe:
		return f.serve(r)
	}
	return reply(200, `{"status":200}`, headerNode, r.URL.Host), nil
}

func hang(ctx context.Context) error {
	<-ctx.Done()
	return ctx.Err()
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(b []byte) (int, error) { return f(b) }

// after returns a script that answers 200 after d.
func after(d time.Duration) script {
	return func(r *http.Request) (*http.Response, error) {
		if err := sleep(r.Context(), d); err != nil {
			return nil, err
		}
		return reply(200, `{"status":200}`), nil
	}
}

// timed returns how long a call takes in virtual time. The call must succeed.
func timed(t *testing.T, call func() error) time.Duration {
	t.Helper()
	began := time.Now()
	if err := call(); err != nil {
		t.Errorf("after %v: %v", time.Since(began), err)
	}
	return time.Since(began)
}

func putOne(ctx context.Context, c *Client) error {
	_, err := c.Bucket("b").Put(ctx, "k", []byte("v"), Write{})
	return err
}

func getOne(ctx context.Context, c *Client) error {
	_, err := c.Bucket("b").Get(ctx, "k", Read{})
	return err
}

// together makes n calls at once, and waits for them.
func together(n int, call func()) {
	var wg sync.WaitGroup
	for range n {
		wg.Go(call)
	}
	wg.Wait()
}
