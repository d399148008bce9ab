package sweep

import (
	"sync"

	"github.com/dunlindb/dunlin/internal/storage/agenda"
)

const (
	// reminderBytes bounds the memory of the reminders for later, and that of those for now.
	reminderBytes    = 8 << 20
	reminderOverhead = 80
)

// Task is a record that a sweep is to read.
type Task struct {
	Key  []byte // in the index
	Size int    // of the object, in bytes
}

// Reminders holds the due times that no header shows. It is safe for concurrent use, and its zero value is ready.
type Reminders struct {
	mu    sync.Mutex
	of    map[string]*reminder
	bytes int
}

type reminder struct {
	size int
	due  agenda.Due
}

// Set replaces the reminder of a key. It does nothing for agenda.Never, or for a new key beyond the limit. Work for agenda.Now has room
// of its own, so that reminders for later cannot keep it out.
func (r *Reminders) Set(t Task, due agenda.Due) {
	if due == agenda.Never {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	switch old := r.of[string(t.Key)]; {
	case old != nil:
		*old = reminder{t.Size, due}
	case r.bytes < reminderBytes, due == agenda.Now && r.bytes < 2*reminderBytes:
		if r.of == nil {
			r.of = make(map[string]*reminder)
		}
		r.of[string(t.Key)] = &reminder{t.Size, due}
		r.bytes += len(t.Key) + reminderOverhead
	}
}

// Take removes and returns the tasks that are due at the given Unix milliseconds.
func (r *Reminders) Take(now int64) (tasks []Task) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for key, m := range r.of {
		if m.due.By(now) {
			tasks = append(tasks, Task{[]byte(key), m.size})
			delete(r.of, key)
			r.bytes -= len(key) + reminderOverhead
		}
	}
	return tasks
}
