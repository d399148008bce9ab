package api

import (
	"net/http"
	"slices"
	"strings"
)

const headerAllowOrigin = "Access-Control-Allow-Origin"

// exposedHeaders are the headers of answers that a browser hides from a page of another origin unless they are named. A test holds
// them against the OpenAPI document.
const exposedHeaders = "ETag, Location, Link, Retry-After, Content-Range, Content-Encoding, WWW-Authenticate, Date, " +
	"Dunlin-Acks, Dunlin-Consistency, Dunlin-Context, Dunlin-Degraded, Dunlin-Dot, Dunlin-Dropped, Dunlin-Expires, Dunlin-Fence, " +
	"Dunlin-Missing, Dunlin-Node, Dunlin-Precondition, Dunlin-R, Dunlin-Repeated, Dunlin-Session, Dunlin-Siblings, Dunlin-Trace"

// preflightSeconds is how long a browser may keep the answer to a preflight. Every request is checked again when it comes.
const preflightSeconds = "7200"

// withCORS lets pages of the trusted origins read every answer of next.
func (a *api) withCORS(next http.Handler) http.Handler {
	if len(a.opt.TrustedOrigins) == 0 {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if origin := r.Header.Get("Origin"); slices.Contains(a.opt.TrustedOrigins, origin) {
			h := w.Header()
			h.Set(headerAllowOrigin, origin)
			h.Set("Access-Control-Expose-Headers", exposedHeaders)
			h.Set("Vary", "Origin")
			w = varyingByOrigin{w}
		}
		next.ServeHTTP(w, r)
	})
}

// varyingByOrigin keeps Origin in a Vary header that a handler has replaced.
type varyingByOrigin struct{ http.ResponseWriter }

// WriteHeader completes Vary.
func (v varyingByOrigin) WriteHeader(code int) {
	if vary := v.Header()["Vary"]; !slices.Contains(vary, "Origin") {
		v.Header()["Vary"] = append(slices.Clip(vary), "Origin") // answers share the handler's slice
	}
	v.ResponseWriter.WriteHeader(code)
}

// Unwrap lets http.ResponseController reach the connection.
func (v varyingByOrigin) Unwrap() http.ResponseWriter { return v.ResponseWriter }

// preflight answers a browser that asks whether a page of a trusted origin may send a request. It reports whether it has answered.
// It allows any method and header on any path, so that the page can read the refusal of a wrong request.
func preflight(w http.ResponseWriter, r *http.Request) bool {
	h, method := w.Header(), r.Header.Get("Access-Control-Request-Method")
	if method == "" || h.Get(headerAllowOrigin) == "" {
		return false
	}
	h.Set("Access-Control-Allow-Methods", method)
	if names := r.Header["Access-Control-Request-Headers"]; len(names) > 0 {
		h.Set("Access-Control-Allow-Headers", strings.Join(names, ", "))
	}
	h.Set("Access-Control-Max-Age", preflightSeconds)
	w.WriteHeader(http.StatusNoContent)
	return true
}
