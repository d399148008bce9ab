package sim

import (
	"fmt"
	"maps"
	"strings"

	"github.com/dunlindb/dunlin/ring"
)

// sharedEpochs watches epochs that both a removal and the replacement of the same member were told to be. While another change is under way, the two
// make one layout. Otherwise they make two, and the epoch has forked. The same holds for a cancelling and a change of regions.
type sharedEpochs struct {
	replaces map[string]string            // for each removal of a wiped member, its replacement
	shared   map[uint64]bool              // by epoch
	layouts  map[uint64]map[[16]byte]bool // by epoch: the hashes of the layouts that nodes have prepared for
}

func newSharedEpochs() sharedEpochs {
	return sharedEpochs{replaces: map[string]string{}, shared: map[uint64]bool{}, layouts: map[uint64]map[[16]byte]bool{}}
}

// pair reports whether two changes are the removal and the replacement of one member, or a cancelling and a change of regions.
func (s sharedEpochs) pair(a, b string) bool {
	return s.replaces[a] == b || s.replaces[b] == a || (a == "cancel" || b == "cancel") && strings.Contains(a+b, "-region/")
}

// share notes that such a pair was told an epoch.
func (s sharedEpochs) share(epoch uint64) error {
	s.shared[epoch] = true
	return s.check(epoch)
}

// saw notes a layout that a node prepares for.
func (s sharedEpochs) saw(l ring.Layout) error {
	if s.layouts[l.Epoch] == nil {
		s.layouts[l.Epoch] = map[[16]byte]bool{}
	}
	s.layouts[l.Epoch][l.Hash()] = true
	return s.check(l.Epoch)
}

func (s sharedEpochs) check(epoch uint64) error {
	if n := len(s.layouts[epoch]); s.shared[epoch] && n > 1 {
		return fmt.Errorf("epoch %d was told to be two changes, and has %d layouts", epoch, n)
	}
	return nil
}

// forget drops the epochs from one on: a forced removal uses their numbers again.
func (s sharedEpochs) forget(from uint64) {
	maps.DeleteFunc(s.shared, func(epoch uint64, _ bool) bool { return epoch >= from })
	maps.DeleteFunc(s.layouts, func(epoch uint64, _ map[[16]byte]bool) bool { return epoch >= from })
}
