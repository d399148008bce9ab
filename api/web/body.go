package web

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"time"

	"github.com/dunlindb/dunlin/internal/wire"
)

const (
	// Many clients read the answer only after they have sent everything, and miss a 413 if the connection is closed earlier. So the
	// node reads on, up to maxDropped bytes and for dropTime.
	maxDropped = 16 << 20
	dropTime   = 2 * time.Second
)

// ErrStalled is the error of a body for which the node has stopped waiting.
var ErrStalled = errors.New("the body stalled while other requests waited for its memory")

// ReadBody reads a body of at most limit bytes. A missing body counts as empty.
func (t Timeouts) ReadBody(w http.ResponseWriter, r *http.Request, limit int) ([]byte, *Problem) {
	if r.ContentLength > int64(limit) {
		t.drop(w, r)
		return nil, tooLarge(limit)
	}
	if r.Body == nil || r.ContentLength == 0 {
		return nil, nil
	}
	var b []byte
	var err error
	if n := r.ContentLength; n > 0 {
		b, err = wire.ReadDeclared(r.Body, int(n))
	} else {
		b, err = io.ReadAll(io.LimitReader(r.Body, int64(limit)+1))
	}
	if err != nil {
		return nil, t.BodyFailure(w, err)
	}
	if len(b) > limit {
		t.drop(w, r)
		return nil, tooLarge(limit)
	}
	// The body came in time. With the deadline still set, net/http would stop noticing that the client goes away.
	_ = http.NewResponseController(w).SetReadDeadline(time.Time{})
	return b, nil
}

// drop reads and discards the rest of a body, within bounds. A client that sent Expect has not begun its body.
func (t Timeouts) drop(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Expect") == "" {
		t.DropBegun(w, r)
	}
}

// DropBegun reads and discards the rest of a body that the client has begun to send, within bounds.
func (t Timeouts) DropBegun(w http.ResponseWriter, r *http.Request) {
	_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(min(dropTime, t.Body)))
	_, _ = io.CopyN(io.Discard, r.Body, maxDropped) // the answer is the same whatever comes
}

// BodyFailure returns the answer to an error of reading a body.
func (t Timeouts) BodyFailure(w http.ResponseWriter, err error) *Problem {
	w.Header().Set("Connection", "close")
	if errors.Is(err, ErrStalled) {
		return NewProblem(http.StatusRequestTimeout, "slow-body", err.Error()+"; send the request again")
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return NewProblem(http.StatusRequestTimeout, "slow-body", fmt.Sprintf("the body did not come within %s; send less at once", t.Body))
	}
	return BadRequest("the body cannot be read: " + err.Error())
}

func tooLarge(limit int) *Problem {
	return NewProblem(http.StatusRequestEntityTooLarge, "too-large", fmt.Sprintf("a body may have up to %d bytes here; the nodes' --max-value sets the limit for values", limit))
}
