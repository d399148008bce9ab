package kv

import (
	"context"

	"github.com/dunlindb/dunlin/internal/model/session"
)

// lastWriter is the kind of bucket that shows only the value with the highest timestamp.
type lastWriter struct{ plain }

func (l *lastWriter) write(ctx context.Context, w Write) (Result, error) {
	if w.Session != nil {
		l.raiseStamp(ctx, &w)
	}
	return l.plain.write(ctx, w)
}

// raiseStamp raises the write's timestamp above those that its session has seen. A session that hears more replicas has forgotten
// names and their timestamps, so raiseStamp reads the key for it.
func (l *lastWriter) raiseStamp(ctx context.Context, w *Write) {
	req := l.readRequest(w)
	for _, n := range req.Seen {
		w.Context.Stamp = max(w.Context.Stamp, n.Stamp)
	}
	if w.Session.Hears == session.AsAsked {
		return
	}
	w.id, req.AllowSessionGaps = w.newID(), true
	res, err := l.coordinator.Get(ctx, req)
	if err != nil {
		return // the clocks decide
	}
	if applied, err := l.applied(w, res); !applied && err == nil {
		w.Context.Stamp = max(w.Context.Stamp, res.Object.Answer(0, true).Context.Stamp)
	}
}
