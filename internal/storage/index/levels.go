package index

import (
	"bytes"
	"reflect"
	"sort"
	"sync"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"
)

// levels gives access to the tables that badger has open. badger exports their type but not their lists, so this file reaches the lists by
// reflection. It changes nothing in them.
type levels struct {
	all     []level
	merging guarded[map[uint64]struct{}] // the numbers of the tables that merges are reading
}

// level has its tables in the order of their keys. Only those of level 0 overlap each other.
type level = guarded[[]*table.Table]

// guarded is a field of badger with its lock.
type guarded[T any] struct {
	mu    *sync.RWMutex
	value *T
}

func guardedField[T any](of reflect.Value, name string) guarded[T] {
	return guarded[T]{field[sync.RWMutex](of, "RWMutex"), field[T](of, name)}
}

// field panics unless the struct has such a field.
func field[T any](of reflect.Value, name string) *T {
	f := of.FieldByName(name)
	return reflect.NewAt(f.Type(), f.Addr().UnsafePointer()).Interface().(*T)
}

// use calls fn under the lock, which keeps tables open. Merges wait meanwhile.
func (g guarded[T]) use(fn func(T)) {
	g.mu.RLock()
	defer g.mu.RUnlock()
	fn(*g.value)
}

func levelsOf(db *badger.DB) (l levels) {
	controller := reflect.ValueOf(db).Elem().FieldByName("lc").Elem()
	for _, handler := range controller.FieldByName("levels").Seq2() {
		l.all = append(l.all, guardedField[[]*table.Table](handler.Elem(), "tables"))
	}
	l.merging = guardedField[map[uint64]struct{}](controller.FieldByName("cstatus"), "tables")
	return l
}

// each calls fn for each table, under the lock of its level.
func (l levels) each(fn func(*table.Table)) {
	for _, level := range l.all {
		level.use(func(tables []*table.Table) {
			for _, t := range tables {
				fn(t)
			}
		})
	}
}

// around appends the tables whose range has the key. The caller releases them.
func (l levels) around(found []*table.Table, key []byte) []*table.Table {
	for i, level := range l.all {
		level.use(func(tables []*table.Table) {
			if i > 0 {
				at := sort.Search(len(tables), func(i int) bool { return bytes.Compare(y.ParseKey(tables[i].Biggest()), key) >= 0 })
				tables = tables[at:min(at+1, len(tables))]
			}
			for _, t := range tables {
				if spans(t.Smallest(), t.Biggest(), key) {
					t.IncrRef()
					found = append(found, t)
				}
			}
		})
	}
	return found
}

func release(tables []*table.Table) {
	for _, t := range tables {
		_ = t.DecrRef() // if a merged table cannot be deleted, the next start deletes it
	}
}
