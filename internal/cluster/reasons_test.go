package cluster

import (
	"errors"
	"log/slog"
	"testing"
)

// These are texts as released nodes send them, and as they search for them.
func TestTextsOfReleasedNodesAreUnderstood(t *testing.T) {
	for text, want := range map[string]error{
		"hello refused: rolled back or copied directory: node 01 has started later than this directory knows": ErrRolledBack,
		"removed from the cluster: node 01; bring it back with an empty directory as a new node":              ErrRemoved,
		"call layout.force at 01: remote: the forced removal came to nothing":                                 errOver,
		"another cluster: it is called \"a\", this one \"b\"":                                                 nil,
	} {
		sent := errors.New(text)
		got := withReason(sent)
		if reasonIn(text) != want || got.Error() != text || !errors.Is(got, sent) || want != nil && !errors.Is(got, want) {
			t.Errorf("%q is taken for %v", text, reasonIn(text))
		}
	}
}

// Decisions follow the cause of an outage, whatever its text says.
func TestTheTextOfAnOutageDecidesNothing(t *testing.T) {
	for _, o := range []outage{{cause: causeCopy, text: WasRemoved}, {cause: causeRemoved, text: "other words"}} {
		c := &Cluster{log: slog.New(slog.DiscardHandler)}
		c.stopServing(o)
		if !c.Stopped() || c.outage.Load().forGood() != (o.cause == causeRemoved) {
			t.Errorf("%+v: stopped: %v, for good: %v", o, c.Stopped(), c.outage.Load().forGood())
		}
	}
}
