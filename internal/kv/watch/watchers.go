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
	// lengths has, by bucket, the lengths of the prefixes that were watched since the last sweep.
	lengths map[string][]int
}

// add notes or renews a watch.
func (w *watchers) add(k Key, node ring.NodeID) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.active.Swap(true) {
		w.byKey, w.lengths = make(map[Key][]watcher), make(map[string][]int)
		time.AfterFunc(watchLife, w.sweep)
	}
	list, known := w.byKey[k]
	if !known && len(w.byKey) >= maxWatched {
		return errTooManyKeys
	}
	list = slices.DeleteFunc(list, func(x watcher) bool { return x.node == node })
	w.byKey[k] = append(list, watcher{node, time.Now().Add(watchLife)})
	w.noteLength(k)
	return nil
}

func (w *watchers) noteLength(k Key) {
	if lengths := w.lengths[k.Bucket]; k.Key == "" && !slices.Contains(lengths, len(k.Prefix)) {
		w.lengths[k.Bucket] = append(lengths, len(k.Prefix))
	}
}

// prefixesOf returns the watched prefixes of a key in a bucket's log. For the empty key, it returns all watched prefixes of that log.
func (w *watchers) prefixesOf(bucket, key string) (watched []Key) {
	if !w.active.Load() {
		return nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if key == "" && len(w.lengths[bucket]) > 0 {
		for k := range w.byKey {
			if k.Bucket == bucket && k.Key == "" {
				watched = append(watched, k)
			}
		}
		return watched
	}
	for _, n := range w.lengths[bucket] {
		if n <= len(key) && w.byKey[Key{Bucket: bucket, Prefix: key[:n]}] != nil {
			watched = append(watched, Key{Bucket: bucket, Prefix: key[:n]})
		}
	}
	return watched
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
	clear(w.lengths)
	for k, list := range w.byKey {
		if list = slices.DeleteFunc(list, func(x watcher) bool { return !x.until.After(now) }); len(list) > 0 {
			w.byKey[k] = list
			w.noteLength(k)
		} else {
			delete(w.byKey, k)
		}
	}
	if len(w.byKey) > 0 {
		time.AfterFunc(watchLife, w.sweep)
		return
	}
	w.byKey, w.lengths = nil, nil
	w.active.Store(false)
}
