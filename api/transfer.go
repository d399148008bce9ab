package api

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"time"

	"github.com/dunlindb/dunlin/api/server"
	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/internal/limits/budget"
)

const (
	// answerPiece is how much of an answer a client must take to show progress.
	answerPiece = 32 << 10
	// uploadPiece is the same for a body. The claim of a body without a length also grows by such pieces.
	uploadPiece = 32 << 10
	// freeUpload is how much of a body is read before the request needs memory.
	freeUpload = 8 << 10
)

// download shows the budget whether a client takes its answer.
type download struct {
	budget.Client
	w   http.ResponseWriter
	ctx context.Context // of the request
}

// Abort ends the answer, so that the client sees an error.
func (d *download) Abort() { server.AbortAnswer(d.ctx, d.w) }

func (d *download) Write(b []byte) (written int, err error) {
	for {
		d.Begin()
		n, err := d.w.Write(b[written:min(len(b), written+answerPiece)])
		d.End()
		if written += n; err != nil || written == len(b) {
			return written, err
		}
	}
}

func (d *download) flush() error {
	d.Begin()
	defer d.End()
	return http.NewResponseController(d.w).Flush()
}

// upload shows the budget whether a client sends its body.
type upload struct {
	budget.Client
	body io.Reader
	rc   http.ResponseController
	api  *api

	renew            func() // gives the body its whole time again; set it before the first Read
	arrived, renewed int    // bytes so far, and at the last call of renew
}

func (a *api) newUpload(w http.ResponseWriter, body io.Reader) *upload {
	u := &upload{body: body, rc: *http.NewResponseController(w), api: a}
	u.Conn = u
	return u
}

// Abort makes Read fail with web.ErrStalled.
func (u *upload) Abort() { _ = u.rc.SetReadDeadline(time.Unix(1, 0)) }

func (u *upload) Read(p []byte) (int, error) {
	u.Begin()
	n, err := u.body.Read(p)
	if u.End(); u.Closed() {
		return 0, web.ErrStalled
	}
	if u.arrived += n; u.arrived >= u.renewed+uploadPiece && u.api.hasRoom() {
		u.renewed = u.arrived
		u.renew()
	}
	return n, err
}

// hasRoom reports whether no request waits for memory or for a slot.
func (a *api) hasRoom() bool { return a.budget.Stats().Waiting == 0 && a.admission.Waiting() == 0 }

// readBody reads a value within the budget.
func (a *api) readBody(w *recorder, r *http.Request) ([]byte, *web.Problem) {
	size := r.ContentLength
	if 0 <= size && size <= freeUpload || size > int64(a.opt.MaxValue) {
		return a.timeouts.ReadBody(w, r, a.opt.MaxValue)
	}
	if size < 0 {
		size = int64(a.opt.MaxValue)
	}
	up := a.newUpload(w, r.Body)
	up.renew = func() {
		if up.arrived <= a.opt.MaxValue { // the rest is dropped, within a shorter time
			_ = up.rc.SetReadDeadline(time.Now().Add(a.opt.BodyTimeout))
		}
	}
	w.memory.SetClient(&up.Client)
	defer w.memory.SetClient(&w.download.Client)
	body, p := a.awaitUpload(w, r, up, int(size))
	if p != nil {
		return nil, p
	}
	watched := *r // net/http must keep its own Body
	watched.Body = io.NopCloser(body)
	return a.timeouts.ReadBody(w, &watched, a.opt.MaxValue)
}

// awaitUpload waits for the memory of a body of at most size bytes, and returns the body. It reads the beginning first, so a body that
// ends or stalls there needs no further memory. For a body without a length, the beginning goes on while api.arriving has room.
func (a *api) awaitUpload(w *recorder, r *http.Request, up *upload, size int) (io.Reader, *web.Problem) {
	declared := r.ContentLength >= 0
	if declared && w.memory.TrySpare(size) {
		return up, nil
	}
	var pieces []io.Reader
	for n := freeUpload; ; n = uploadPiece {
		piece, err := io.ReadAll(io.LimitReader(up, int64(n)))
		if err != nil {
			return nil, a.timeouts.BodyFailure(w, err)
		}
		if pieces = append(pieces, bytes.NewReader(piece)); len(piece) < n {
			return io.MultiReader(pieces...), nil
		}
		if declared || up.arrived > size || !w.memory.arrived.Try(up.arrived+uploadPiece) {
			break
		}
	}
	_ = up.rc.SetReadDeadline(time.Time{}) // the wait is not the client's fault
	if p := a.reserve(w, r, size); p != nil {
		a.timeouts.DropBegun(w, r)
		return nil, p
	}
	w.memory.arrived.Release()
	_ = up.rc.SetReadDeadline(time.Now().Add(a.opt.BodyTimeout))
	return io.MultiReader(append(pieces, up)...), nil
}
