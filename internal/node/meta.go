package node

import (
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/storage"
)

// stallPause is how often a change of settings that waits for the disk looks at the node's verdict.
const stallPause = 100 * time.Millisecond

// stalled reports whether this node's disk hangs while other members have sound ones. Changes of settings do not wait for the disk then.
// The node uses its peers' changes from memory, and stores them later.
func (n *Node) stalled() bool {
	v := n.health.Verdict()
	return v.Avoided && v.Hangs
}

// await receives from c. It gives up with replica.ErrStalled once the disk is stalled.
func await[T any](c <-chan T, stalled func() bool) (v T, err error) {
	for !stalled() {
		select {
		case v = <-c:
			return v, nil
		case <-time.After(stallPause):
		}
	}
	return v, replica.ErrStalled
}

// meta is the store as one registry of settings sees it.
type meta struct {
	store   *storage.Store
	stalled func() bool
	turn    chan struct{} // holds a token while no write is under way, so that an abandoned write cannot overtake a later one
}

func (n *Node) meta() meta {
	m := meta{n.store, n.stalled, make(chan struct{}, 1)}
	m.turn <- struct{}{}
	return m
}

// PutMeta implements spread.Store. That the disk is full is said in the coordinator's words.
func (m meta) PutMeta(name string, value []byte) error {
	if _, err := await(m.turn, m.stalled); err != nil {
		return err
	}
	done := make(chan error, 1)
	go func() { // the store's Close waits for the write
		done <- storeError(m.store.PutMeta(name, value))
		m.turn <- struct{}{}
	}()
	failure, err := await(done, m.stalled)
	if err != nil {
		return err
	}
	return failure
}

// ListMeta implements spread.Store.
func (m meta) ListMeta(prefix string) (map[string][]byte, error) {
	all, err := m.store.ListMeta(prefix)
	if err != nil {
		return nil, err
	}
	out := make(map[string][]byte, len(all))
	for _, x := range all {
		out[x.Name] = x.Value
	}
	return out, nil
}
