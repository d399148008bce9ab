package sim

import (
	"errors"
	"testing"

	"github.com/dunlindb/dunlin/ring"
)

func TestASharedEpochHasOneLayout(t *testing.T) {
	removal := ring.Layout{Epoch: 3, Members: []ring.Member{{ID: ring.NodeID{1}, Name: "a"}}}
	replacement := ring.Layout{Epoch: 3, Members: []ring.Member{{ID: ring.NodeID{1}, Name: "a"}, {ID: ring.NodeID{2}, Name: "b"}}}
	if s := newSharedEpochs(); errors.Join(s.saw(removal), s.share(3), s.saw(removal)) != nil {
		t.Error("one layout counts as a fork")
	}
	if s := newSharedEpochs(); errors.Join(s.saw(removal), s.share(3), s.saw(replacement)) == nil {
		t.Error("a second layout after the answers is no fork")
	}
	if s := newSharedEpochs(); errors.Join(s.saw(removal), s.saw(replacement), s.share(3)) == nil {
		t.Error("a second layout before the answers is no fork")
	}
}
