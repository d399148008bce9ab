package spread

import (
	"bytes"
	"fmt"
)

// load returns the records on the disk. It notes as unsaved those of which the previous release would read a stale part.
func (t *Table[R]) load() (map[string]R, error) {
	records, err := t.loadPrefix(t.kind.Stored)
	if err != nil || t.kind.Downgrade == nil {
		return records, err
	}
	wholes, err := t.loadPrefix(t.kind.StoredWhole)
	if err != nil {
		return nil, err
	}
	for name, r := range wholes {
		part, known := records[name]
		if known { // it is the newer one if a later record needed no whole copy, or if the previous release has stored it
			r = t.kind.Merge(part, r)
		}
		if records[name] = r; !known || !bytes.Equal(part.Bytes(), t.kind.Downgrade(r).Bytes()) {
			t.unsaved[name] = true
		}
	}
	return records, nil
}

func (t *Table[R]) loadPrefix(prefix string) (map[string]R, error) {
	stored, err := t.deps.Store.ListMeta(prefix)
	if err != nil {
		return nil, fmt.Errorf("reading the %s: %w", t.kind.What, err)
	}
	records := make(map[string]R, len(stored))
	for name, value := range stored {
		r, err := t.kind.Parse(value)
		if err != nil {
			// Peers hold it too; to refuse to start for it would help nobody.
			t.deps.Log.Error("stored "+t.kind.What+" are damaged, so this node waits for a peer's copy; check the disk",
				"name", name, "err", err)
			continue
		}
		records[r.Name()] = r
	}
	return records, nil
}

// save puts a record on the disk. changing is held.
//
// If the record needs two writes, the whole copy goes first, and decides the outcome. In the other order, a crash would leave the new
// version without some of its fields. If the second write fails, saveAgain repeats it.
func (t *Table[R]) save(r R) error {
	name, whole := r.Name(), r.Bytes()
	prefix, part := t.kind.Stored, whole
	if t.kind.Downgrade != nil {
		part = t.kind.Downgrade(r).Bytes()
	}
	twice := !bytes.Equal(part, whole)
	if twice {
		prefix = t.kind.StoredWhole
	}
	t.unsaved[name] = true
	if err := t.deps.Store.PutMeta(prefix+name, whole); err != nil {
		return fmt.Errorf("storing the %s of %s: %w", t.kind.What, name, err)
	}
	if !twice || t.deps.Store.PutMeta(t.kind.Stored+name, part) == nil {
		delete(t.unsaved, name)
	}
	return nil
}

// saveAgain tries once more to put on the disk what it has refused. It reports whether a restart would find all records.
func (t *Table[R]) saveAgain() bool {
	t.changing <- struct{}{}
	defer func() { <-t.changing }()
	for name := range t.unsaved {
		r, known := t.All()[name]
		if !known { // its first change was refused as a whole
			delete(t.unsaved, name)
		} else if t.save(r) != nil {
			return false
		}
	}
	return true
}
