package storage

import "github.com/dunlindb/dunlin/internal/storage/names"

// This file has the writes that change names together with their records. A frame omits these names, and a replay derives them.

// setName and deleteName change the name of a record in the index alone. In a frame, names would count as garbage, and the store would
// collect segments whose records are all needed.
func (u *update) setName(object []byte) error { return names.Set(&u.Txn, object) }

func (u *update) deleteName(object []byte) error { return names.Delete(&u.Txn, object) }

// set and delete give the index a change of a frame. If its key is a record's, they change the name, too. The index may commit between the
// two, so the name comes first and goes last.
func (r *replay) set(key, value []byte) error {
	if key[0] == spaceObject {
		if err := names.Set(r.to, key); err != nil {
			return err
		}
	}
	return r.to.Set(key, value)
}

func (r *replay) delete(key []byte) error {
	if err := r.to.Delete(key); err != nil || key[0] != spaceObject {
		return err
	}
	return names.Delete(r.to, key)
}

// absent reports whether the entry's key has no record after the commit.
func (e *entry) absent() bool { return e.rec.IsZero() && !e.incomplete }

// changesName reports whether the batch sets or deletes the name of an entry.
func (b *batch) changesName(e *entry) bool {
	return e.dirty && !e.hint && (!e.old.found || e.corrupt || e.absent())
}

// fillNames adds the changes of names to the batch's transaction.
func (b *batch) fillNames() error {
	for _, e := range b.entries.list {
		if !b.changesName(e) {
			continue
		}
		change := b.txn.setName
		if e.absent() {
			change = b.txn.deleteName
		}
		if err := change(e.key); err != nil {
			return err
		}
	}
	return nil
}

// commit commits a removal, and deletes the names of its records. All shards stand.
func (r *removal) commit() error {
	size := len(r.txn.frame)
	for _, key := range r.deleted {
		size += len(key) + entryOverhead
	}
	deleteNames := func(u *update) error {
		for _, key := range r.deleted {
			if err := u.deleteName(key); err != nil {
				return err
			}
		}
		return nil
	}
	if size <= batchIndex {
		if err := deleteNames(r.txn); err != nil {
			return notWritten{err}
		}
		return r.s.commit(r.txn)
	}
	// Peers choose how many keys a removal has, and the names of many long keys do not fit into the same transaction.
	err := r.s.commit(r.txn)
	if err == nil && len(r.deleted) > 0 {
		_ = r.s.update(deleteNames) // a failure is logged, and leaves only spare names
	}
	return err
}
