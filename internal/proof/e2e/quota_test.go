package e2e

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/poll"
)

// Release 0.4 neither counts buckets nor knows max_size. What a node stores under that release counts after its next upgrade.
func TestUpgradeToQuotasAndGoingBack(t *testing.T) {
	heavy(t)
	older := release(t, fourthRelease)
	f := newFlock(t, 4)
	first, last := f.nodes[0], f.nodes[3]
	replace := func(program string, nodes ...*process) {
		for _, p := range nodes {
			f.signal(p, syscall.SIGKILL)
			p.program = program
			f.start(p)
			f.ready(p)
		}
	}
	answers := func(p *process, method, path, text string) {
		t.Helper()
		poll.Eventually(t, time.Minute, p.name+" answers "+text, func() error {
			if _, body, err := try(t.Context(), method, p.url(path), ""); !strings.Contains(body, text) {
				return fmt.Errorf("%s %v", body, err)
			}
			return nil
		})
	}
	const usage = "/buckets/b?usage=true"
	for _, p := range f.nodes[1:] {
		p.program = older
	}
	f.start(f.nodes...)
	f.ready(f.nodes...)
	if refusal := expect(t, 400, "PUT", first.url("/buckets/b"), `{"max_size":"1kB"}`); !strings.Contains(refusal, "n2, n3, n4 first") {
		t.Errorf("the refusal does not name the older members: %s", refusal)
	}
	for i := range 40 {
		expect(t, 204, "PUT", last.url(fmt.Sprint("/kv/b/k", i, "?w=all")), "v")
	}
	answers(first, "GET", usage, `"complete":false`)
	replace(binary, f.nodes[1:]...)
	answers(last, "GET", usage, `"keys":40,`)
	setEverywhere(t, f.nodes, "b", `{"max_size":"1kB","ttl":"1h"}`)

	replace(older, last)
	answers(last, "GET", "/buckets/b", `"ttl":"1h0m0s"}`)
	setEverywhere(t, f.nodes, "b", `{"ttl":"3h"}`)
	answers(first, "PUT", "/kv/b/k0", "problem:quota")
	for i := range 10 {
		expect(t, 204, "PUT", last.url(fmt.Sprint("/kv/b/more", i)), "v")
	}
	answers(first, "GET", usage, `"complete":true`)
	replace(binary, last)
	for _, p := range f.nodes {
		answers(p, "GET", usage, `"ttl":"3h0m0s","max_size":"1kB","usage":{"keys":50,`)
		answers(p, "PUT", "/kv/b/k0", "problem:quota")
	}

	// Without peers, each program has only the node's disk.
	for _, p := range f.nodes {
		f.signal(p, syscall.SIGTERM)
	}
	for _, c := range []struct{ program, text string }{{older, `"ttl":"3h0m0s"}`}, {binary, `"ttl":"3h0m0s","max_size":"1kB"`}} {
		last.program = c.program
		f.start(last)
		answers(last, "GET", "/buckets/b", c.text)
		f.signal(last, syscall.SIGKILL)
	}
}
