package api

import (
	"cmp"
	"fmt"
	"net/http"
	"strings"

	"golang.org/x/net/http/httpguts"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/vclock"
)

// codingParam begins the last parameter of a stored content type: the Content-Encoding that the value was written with,
// then a quote. Nodes of the latest release know no other place for it, and may show it. This program never does.
const codingParam = `; dunlin-encoding="`

// withCoding is the content type to store.
func withCoding(contentType, coding string) string {
	if coding == "" {
		return contentType
	}
	return contentType + codingParam + coding + `"`
}

// splitCoding takes a stored content type apart.
func splitCoding(stored string) (contentType, coding string) {
	at := strings.LastIndex(stored, codingParam)
	if at < 0 || !strings.HasSuffix(stored[at+len(codingParam):], `"`) {
		return stored, ""
	}
	return stored[:at], stored[at+len(codingParam) : len(stored)-1]
}

// mediaOf returns what a client is told of a sibling's Content-Type and Content-Encoding.
func mediaOf(s *vclock.Sibling) (contentType, coding string) {
	contentType, coding = splitCoding(s.ContentType)
	return cmp.Or(contentType, anyBytes), coding
}

// parseCodings reads the values of a Content-Encoding. The result is in lower case; "" for identity.
func parseCodings(values ...string) (string, *web.Problem) {
	var out []string
	for coding := range strings.SplitSeq(strings.Join(values, ","), ",") {
		coding = strings.ToLower(strings.Trim(coding, " \t"))
		switch {
		case coding == "" || coding == "identity":
			continue
		case strings.HasPrefix(coding, "utf"):
			return "", badCoding(fmt.Sprintf("%s is no Content-Encoding but a charset; send Content-Type: text/plain; charset=%[1]s", web.Shorten(coding)))
		case !httpguts.ValidHeaderFieldName(coding): // both are tokens
			return "", badCoding(fmt.Sprintf("%q is no Content-Encoding; send one such as gzip, br or zstd, or none", web.Shorten(coding)))
		}
		out = append(out, coding)
	}
	return strings.Join(out, ", "), nil
}

func badCoding(detail string) *web.Problem {
	return web.NewProblem(http.StatusUnsupportedMediaType, "media-type", detail).About("Content-Encoding")
}

// readable reports whether a request's Accept-Encoding takes a value of these codings (RFC 9110, 12.5.3).
func readable(h http.Header, codings string) bool {
	fields := h["Accept-Encoding"]
	for coding := range strings.SplitSeq(cmp.Or(codings, "identity"), ", ") {
		if fields != nil && !acceptsCoding(fields, coding) {
			return false
		}
	}
	return true
}

// unreadable is the answer where it does not.
func unreadable(codings string) *web.Problem {
	detail := "the value is stored without a Content-Encoding, which the Accept-Encoding refuses; leave identity;q=0 out"
	if codings != "" {
		detail = fmt.Sprintf("the value is stored with Content-Encoding %s, which the Accept-Encoding leaves out; "+
			"send Accept-Encoding: %[1]s, and decode what comes", codings)
	}
	return web.NewProblem(http.StatusNotAcceptable, "not-acceptable", detail).About("Accept-Encoding")
}

// acceptsCoding judges one coding. A client accepts a coding that it does not name by *, and identity by default.
func acceptsCoding(fields []string, coding string) bool {
	accepted := coding == "identity"
	for _, line := range fields {
		for part := range strings.SplitSeq(line, ",") {
			name, weight, _ := strings.Cut(part, ";")
			name = strings.TrimPrefix(strings.ToLower(strings.TrimSpace(name)), "x-") // x-gzip is gzip
			if name == strings.TrimPrefix(coding, "x-") {
				return !refuses(weight)
			}
			if name == "*" {
				accepted = !refuses(weight)
			}
		}
	}
	return accepted
}
