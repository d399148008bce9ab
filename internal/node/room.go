package node

import (
	"github.com/dunlindb/dunlin/internal/observe/survey"
	"github.com/dunlindb/dunlin/internal/storage"
)

// diskReport returns nil for a store without a disk.
func diskReport(store *storage.Store) *survey.Disk {
	st := store.Status()
	if st.Total == 0 {
		return nil
	}
	index, journal := store.DataBytes()
	return &survey.Disk{Data: int64(index + journal), Room: int64(st.Free) - int64(st.MinFree)}
}
