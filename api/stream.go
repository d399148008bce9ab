package api

import (
	"net/http"
	"time"

	"github.com/dunlindb/dunlin/api/web"
)

// piece is how much of an answer a client of HTTP/2 must take in time.
const piece = 16 << 10

// takenInTime ends the answer to a client of HTTP/2 that takes nothing of it. Such a client may go on with the other answers of its
// connection, so clientConn.Write does not notice. Between two writes of an answer, a batch may wait for the next line and then
// for its operation, so the client has this time as well.
func takenInTime(next http.Handler, opt Options) http.Handler {
	most := opt.WriteTimeout + opt.BodyTimeout + web.MaxTimeout
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ProtoMajor == 2 {
			w = &stream{w, most}
		}
		next.ServeHTTP(w, r)
	})
}

// stream is an answer by HTTP/2.
type stream struct {
	http.ResponseWriter
	most time.Duration
}

// Unwrap lets http.ResponseController reach the connection.
func (s *stream) Unwrap() http.ResponseWriter { return s.ResponseWriter }

// Write waits until the client has taken all but the last few bytes. These are sent when the handler is done, by the same deadline.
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
