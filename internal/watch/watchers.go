package watch

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dunlindb/dunlin/ring"
)

var errTooManyKeys = errors.New("too many keys are watched")

// watcher is a node that wants to hear of a key's next change.
type watcher struct {
	node  ring.NodeID
	until time.Time
}

// watchers are the watches that a primary holds. The zero value is ready.
type watchers struct {
	// active is set from the first watch until a sweep finds none. Then the next sweep is scheduled, too.
	active atomic.Bool

	mu    sync.Mutex
	byKey map[Key][]watcher
}

// add notes or renews a watch.
func (w *watchers) add(k Key, node ring.NodeID) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.active.Swap(true) {
		w.byKey = make(map[Key][]watcher)
		time.AfterFunc(watchLife, w.sweep)
	}
	list, known := w.byKey[k]
	if !known && len(w.byKey) >= maxWatched {
		return errTooManyKeys
	}
	list = slices.DeleteFunc(list, func(x watcher) bool { return x.node == node })
	w.byKey[k] = append(list, watcher{node, time.Now().Add(watchLife)})
	return nil
}

// take removes the watches of a key, and returns them.
func (w *watchers) take(k Key) []watcher {
	if !w.active.Load() {
		return nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	list := w.byKey[k]
	delete(w.byKey, k)
	return list
}

// sweep removes the watches that were not renewed.
func (w *watchers) sweep() {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	for k, list := range w.byKey {
		if list = slices.DeleteFunc(list, func(x watcher) bool { return !x.until.After(now) }); len(list) > 0 {
			w.byKey[k] = list
		} else {
			delete(w.byKey, k)
		}
	}
	if len(w.byKey) > 0 {
		time.AfterFunc(watchLife, w.sweep)
		return
	}
	w.byKey = nil
	w.active.Store(false)
}
