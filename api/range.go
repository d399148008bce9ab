package api

import (
	"bytes"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/dunlindb/dunlin/api/web"
)

// wantsRange reports whether a request is for a part of a value. Other units than bytes do not count (RFC 9110, 14.2).
func wantsRange(r *http.Request) bool {
	return r.Method == http.MethodGet && strings.HasPrefix(r.Header.Get("Range"), "bytes=")
}

// writeRange answers with the parts of a value that a request's Range names. The headers are set.
func writeRange(w http.ResponseWriter, r *http.Request, value []byte) *web.Problem {
	only := &http.Request{Method: r.Method, Header: http.Header{}}
	// Several parts make a multipart body, to which the value's Content-Encoding would not apply: send the whole value.
	if ranges := r.Header.Get("Range"); !strings.Contains(ranges, ",") || w.Header().Get("Content-Encoding") == "" {
		only.Header.Set("Range", withoutEmptySuffixes(ranges, len(value)))
	}
	if v, given := r.Header["If-Range"]; given {
		only.Header["If-Range"] = v
	}
	part := &partWriter{ResponseWriter: w}
	// Without a time, If-Range with a date never holds: two values may be of one second.
	http.ServeContent(part, only, "", time.Time{}, bytes.NewReader(value))
	if !part.refused {
		return nil
	}
	w.Header().Set("Content-Range", "bytes */"+strconv.Itoa(len(value)))
	w.Header().Del(headerContext) // the client has not seen the value
	return web.NewProblem(http.StatusRequestedRangeNotSatisfiable, "range",
		"the value has no such part; Content-Range says how many bytes it has").About("Range")
}

// withoutEmptySuffixes replaces each range "-N" that selects no byte by a range that begins behind the value. http.ServeContent would
// answer the former with a part that ends before it begins.
func withoutEmptySuffixes(ranges string, size int) string {
	specs := strings.Split(strings.TrimPrefix(ranges, "bytes="), ",")
	for i, spec := range specs {
		digits, isSuffix := strings.CutPrefix(strings.TrimSpace(spec), "-")
		if n, err := strconv.ParseInt(strings.TrimSpace(digits), 10, 64); isSuffix && err == nil && (n == 0 || size == 0) {
			specs[i] = strconv.Itoa(size) + "-"
		}
	}
	return "bytes=" + strings.Join(specs, ",")
}

// partWriter keeps back what http.ServeContent answers where no part can be sent.
type partWriter struct {
	http.ResponseWriter
	refused bool
}

// WriteHeader passes the status on, except 416.
func (p *partWriter) WriteHeader(status int) {
	if p.refused = status == http.StatusRequestedRangeNotSatisfiable; !p.refused {
		p.ResponseWriter.WriteHeader(status)
	}
}

// Write passes the body on, unless the request is refused.
func (p *partWriter) Write(b []byte) (int, error) {
	if p.refused {
		return len(b), nil
	}
	return p.ResponseWriter.Write(b)
}
