package server

import (
	"context"
	"net/http"
	"time"

	"github.com/dunlindb/dunlin/api/web"
)

// piece is how much of an answer an HTTP/2 client must take within one deadline.
const piece = 16 << 10

// withStreamDeadlines ends an HTTP/2 answer that its client does not read. The client may go on reading other answers of the same
// connection, so clientConn.Write does not notice. A deadline also runs between two writes, while a batch waits for its next line
// and for that line's operation, so it includes these times.
func withStreamDeadlines(next http.Handler, stall time.Duration) http.Handler {
	most := stall + web.BodyTimeout + web.MaxTimeout
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ProtoMajor == 2 {
			w, r = &stream{w, most}, r.WithContext(context.WithValue(r.Context(), streamKey{}, true))
		}
		next.ServeHTTP(w, r)
	})
}

// streamKey marks the context of an HTTP/2 request.
type streamKey struct{}

// stream writes an HTTP/2 answer.
type stream struct {
	http.ResponseWriter
	most time.Duration
}

// Unwrap lets http.ResponseController reach the connection.
func (s *stream) Unwrap() http.ResponseWriter { return s.ResponseWriter }

// Write waits until the client has taken all but the last few bytes. net/http sends those after the handler, within the same deadline.
func (s *stream) Write(b []byte) (written int, err error) {
	for {
		if err := http.NewResponseController(s.ResponseWriter).SetWriteDeadline(time.Now().Add(s.most)); err != nil {
			return written, err
		}
		n, err := s.ResponseWriter.Write(b[written:min(len(b), written+piece)])
		if written += n; err != nil || written == len(b) {
			return written, err
		}
	}
}
