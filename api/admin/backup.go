package admin

import (
	"net/http"
	"time"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/internal/observe/events"
)

// maxBackupAge keeps the time of a backup after 1970.
const maxBackupAge = 10 * 365 * 24 * time.Hour

// ReportBackup records that a complete backup was made and verified. The client sends an age, so its clock does not matter.
func (a *API) ReportBackup(w http.ResponseWriter, r *http.Request, q web.Query) *web.Problem {
	age, p := q.Duration("age", 0, 0, maxBackupAge)
	if p != nil {
		return p
	}
	ctx, cancel := a.deps.Timeouts.Working(r.Context(), a.deps.DefaultTimeout)
	defer cancel()
	if err := a.deps.Backups.Report(ctx, age); err != nil {
		return web.NewProblem(http.StatusInternalServerError, "internal", err.Error())
	}
	a.deps.Events.Add(events.Backup, "", "A complete backup was made")
	w.WriteHeader(http.StatusNoContent)
	return nil
}
