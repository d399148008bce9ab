package api

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"time"

	"github.com/dunlindb/dunlin/api/server"
	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/internal/budget"
)

const (
	// answerPiece is how much of an answer a client must take to show progress.
	answerPiece = 32 << 10
	// freeUpload is how much of a body is read before the request needs memory for all of it.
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
		d.End(n)
		if written += n; err != nil || written == len(b) {
			return written, err
		}
	}
}

func (d *download) flush() error {
	d.Begin()
	defer d.End(0)
	return http.NewResponseController(d.w).Flush()
}

// upload shows the budget whether a client sends its body.
type upload struct {
	budget.Client
	body io.Reader
	rc   http.ResponseController
}

func newUpload(w http.ResponseWriter, body io.Reader) *upload {
	u := &upload{body: body, rc: *http.NewResponseController(w)}
	u.Conn = u
	return u
}

// Abort makes Read fail with web.ErrStalled.
func (u *upload) Abort() { _ = u.rc.SetReadDeadline(time.Unix(1, 0)) }

func (u *upload) Read(p []byte) (int, error) {
	u.Begin()
	n, err := u.body.Read(p)
	if u.End(n); u.Closed() {
		return 0, web.ErrStalled
	}
	return n, err
}

// Close leaves the body to net/http.
func (*upload) Close() error { return nil }

// readBody reads a value within the budget.
func (a *api) readBody(w *recorder, r *http.Request) ([]byte, *web.Problem) {
	size := r.ContentLength
	if 0 <= size && size <= freeUpload || size > int64(a.opt.MaxValue) {
		return a.timeouts.ReadBody(w, r, a.opt.MaxValue)
	}
	if size < 0 {
		size = int64(a.opt.MaxValue)
	}
	up := newUpload(w, r.Body)
	if !w.memory.TrySpare(int(size)) {
		if p := a.awaitUpload(w, r, up, int(size)); p != nil {
			return nil, p
		}
	}
	w.memory.SetClient(&up.Client)
	defer w.memory.SetClient(&w.download.Client)
	watched := *r // net/http must keep its own Body
	watched.Body = up
	return a.timeouts.ReadBody(w, &watched, a.opt.MaxValue)
}

// awaitUpload waits for the memory of a body. It reads the beginning first, so a body that ends or stalls there needs no memory.
func (a *api) awaitUpload(w *recorder, r *http.Request, up *upload, size int) *web.Problem {
	head, err := io.ReadAll(io.LimitReader(r.Body, freeUpload))
	if err != nil {
		return a.timeouts.BodyFailure(w, err)
	}
	up.body = io.MultiReader(bytes.NewReader(head), r.Body)
	if len(head) < freeUpload || w.memory.Try(size) {
		return nil
	}
	_ = up.rc.SetReadDeadline(time.Time{}) // the wait is not the client's fault
	if p := a.reserve(w, r, size); p != nil {
		a.timeouts.DropBegun(w, r)
		return p
	}
	_ = up.rc.SetReadDeadline(time.Now().Add(a.opt.BodyTimeout))
	return nil
}
