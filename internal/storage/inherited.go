package storage

// Inherited reports whether this release has taken the directory over from 0.3 or earlier, so that the operator may rely on the defaults
// of those releases. Call it after a Store was opened.
func (d *Dir) Inherited() bool { return d.marked().Inherited }

// EndInheritance durably makes Inherited false.
func (d *Dir) EndInheritance() error {
	return d.mark(func(m *marker) { m.Inherited = false })
}

// noticeInheritance is for a store whose position in the journal was not saved by a release with names. If dunlin.json does not
// vouch for the names either, a release without them has run last. Neither sign is enough alone: a rebuild clears NamesFrame, too.
func (d *Dir) noticeInheritance() error {
	if m := d.marked(); !m.Store || m.NamesFrame != 0 || m.Inherited {
		return nil
	}
	return d.mark(func(m *marker) { m.Inherited = true })
}
