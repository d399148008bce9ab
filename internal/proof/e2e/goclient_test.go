package e2e

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/dunlindb/dunlin/client"
)

// oneNode starts a cluster of one node and returns its URL.
func oneNode(t *testing.T) string {
	t.Helper()
	f := newFlock(t, 1)
	f.start(f.nodes...)
	f.ready(f.nodes...)
	return f.nodes[0].url("")
}

// The examples of package client print the output that they state, against a real node.
func TestGoClientExamples(t *testing.T) {
	out, err := exec.CommandContext(t.Context(), "go", "test", "-count=1", "-v", "-run", "^Example", "../../../client", "-nodes", oneNode(t)).CombinedOutput()
	if err != nil || !strings.Contains(string(out), "--- PASS: ExampleBucket_Update") {
		t.Errorf("%v\n%s", err, out)
	}
}

// Eight clients update one key at the same time, and the key keeps the word of each.
func TestGoClientUpdatesAtTheSameTimeLoseNothing(t *testing.T) {
	c, err := client.New([]string{oneNode(t)}, client.Options{})
	if err != nil {
		t.Fatal(err)
	}
	b := c.Bucket("together")
	add := func(word string) error {
		_, err := b.Update(t.Context(), "k", func(values []client.Sibling) ([]byte, error) {
			words := []string{word}
			for _, v := range values {
				words = append(words, strings.Fields(string(v.Value))...)
			}
			slices.Sort(words)
			return []byte(strings.Join(slices.Compact(words), " ")), nil
		}, client.Write{})
		return err
	}
	var group errgroup.Group
	for _, word := range strings.Fields("a b c d e f g h") {
		group.Go(func() error { return add(word) })
	}
	if err := group.Wait(); err != nil {
		t.Fatal(err)
	}
	if err := add("i"); err != nil { // it merges what was left
		t.Fatal(err)
	}
	o, err := b.Get(t.Context(), "k", client.Read{})
	if err != nil {
		t.Fatal(err)
	}
	if v, err := o.Value(); err != nil || string(v) != "a b c d e f g h i" {
		t.Errorf("%q, %v", v, err)
	}
}
