package spread

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
)

// Extension is an addition to a record. A record that uses it is stored both with and without it, so that a node can go back.
type Extension[R any] struct {
	// Without returns the record without the addition, by the rules of Kind.For.
	Without func(R) R
	// Stored begins the names of records with the addition. It must not begin with another prefix of the Kind.
	Stored string
}

// storedForm is a record as one release reads it, with the prefix under which that release looks for it.
type storedForm struct {
	prefix string
	value  []byte
}

// storedForms returns what the disk must hold of a record, the whole record first.
func (t *Table[R]) storedForms(r R) (forms []storedForm) {
	value := r.Bytes()
	for _, x := range slices.Backward(t.kind.Extensions) {
		r = x.Without(r)
		if part := r.Bytes(); !bytes.Equal(part, value) {
			forms, value = append(forms, storedForm{x.Stored, value}), part
		}
	}
	return append(forms, storedForm{t.kind.Stored, value})
}

// load returns the records on the disk. It notes as unsaved those of which an earlier release would read a stale part.
func (t *Table[R]) load() (map[string]R, error) {
	records, err := t.loadPrefix(t.kind.Stored)
	if err != nil || len(t.kind.Extensions) == 0 {
		return records, err
	}
	byPrefix := map[string]map[string]R{t.kind.Stored: maps.Clone(records)}
	for _, x := range t.kind.Extensions {
		if byPrefix[x.Stored], err = t.loadPrefix(x.Stored); err != nil {
			return nil, err
		}
		for name, r := range byPrefix[x.Stored] {
			// The part is the newer one if a later record did not use the extension, or if an earlier release has stored it.
			if part, known := records[name]; known {
				r = t.kind.Merge(part, r)
			}
			records[name] = r
		}
	}
	for name, r := range records {
		for _, form := range t.storedForms(r) {
			if stored, known := byPrefix[form.prefix][name]; !known || !bytes.Equal(stored.Bytes(), form.value) {
				t.unsaved[name] = true
			}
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
// If the record needs several writes, the whole record goes first, and decides the outcome. In another order, a crash would leave the
// new version without some of its fields. If a later write fails, saveAgain repeats it.
func (t *Table[R]) save(r R) error {
	name, forms := r.Name(), t.storedForms(r)
	t.unsaved[name] = true
	if err := t.deps.Store.PutMeta(forms[0].prefix+name, forms[0].value); err != nil {
		return fmt.Errorf("storing the %s of %s: %w", t.kind.What, name, err)
	}
	for _, form := range forms[1:] {
		if t.deps.Store.PutMeta(form.prefix+name, form.value) != nil {
			return nil
		}
	}
	delete(t.unsaved, name)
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
