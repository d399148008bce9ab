package e2e

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/poll"
)

// Release 0.4 does not know the property sloppy. A node that goes back to it keeps the bucket's other properties, and learns new ones.
func TestUpgradeToStrictBucketsAndGoingBack(t *testing.T) {
	heavy(t)
	older := release(t, fourthRelease)
	f := newFlock(t, 4)
	first, last := f.nodes[0], f.nodes[3]
	replace := func(program string, nodes ...*process) {
		for _, p := range nodes {
			f.signal(p, syscall.SIGTERM)
			p.program = program
			f.start(p)
			f.ready(p)
		}
	}
	shows := func(p *process, text string) {
		t.Helper()
		poll.Eventually(t, time.Minute, p.name+" shows "+text, func() error {
			if _, body, err := try(t.Context(), "GET", p.url("/buckets/b"), ""); !strings.Contains(body, text) {
				return fmt.Errorf("%s %v", body, err)
			}
			return nil
		})
	}
	for _, p := range f.nodes[1:] {
		p.program = older
	}
	f.start(f.nodes...)
	f.ready(f.nodes...)
	setEverywhere(t, f.nodes, "b", `{"changes":"2h"}`)
	if refusal := expect(t, 400, "PUT", first.url("/buckets/b"), `{"sloppy":false}`); !strings.Contains(refusal, "n2, n3, n4 first") {
		t.Errorf("the refusal does not name the older members: %s", refusal)
	}
	for i := range 40 { // the release coordinates the keys of which n1 is no primary
		expect(t, 204, "PUT", first.url(fmt.Sprint("/kv/b/k", i, "?pw=each&dw=all")), "v")
		expect(t, 200, "GET", first.url(fmt.Sprint("/kv/b/k", i, "?pr=all")), "")
	}
	replace(binary, f.nodes[1:]...)
	setEverywhere(t, f.nodes, "b", `{"sloppy":false,"ttl":"1h"}`)

	replace(older, last)
	shows(last, `"ttl":"1h0m0s","changes":"2h0m0s"`)
	setEverywhere(t, f.nodes, "b", `{"ttl":"3h"}`)
	shows(last, `"ttl":"3h0m0s","changes":"2h0m0s"`)
	replace(binary, last)
	const whole = `"ttl":"3h0m0s","sloppy":false,"changes":"2h0m0s"`
	for _, p := range f.nodes {
		shows(p, whole)
	}

	// Without peers, each program has only the node's disk.
	for _, p := range f.nodes {
		f.signal(p, syscall.SIGTERM)
	}
	for _, c := range []struct{ program, text string }{{older, `"ttl":"3h0m0s","changes":"2h0m0s"`}, {binary, whole}} {
		last.program = c.program
		f.start(last)
		shows(last, c.text)
		f.signal(last, syscall.SIGKILL)
	}
}
