package api

import (
	"fmt"
	"net/http"
	"strings"
	"unicode/utf8"

	"github.com/dunlindb/dunlin/api/web"
)

const (
	plainText = "text/plain; charset=utf-8"
	anyBytes  = "application/octet-stream"
	// maxContentType is what a stored content type may have; a record has room for it.
	maxContentType = 1024
)

// contentType decides what is stored as a value's content type, with its coding in it: what was given; but curl -d says
// that anything is a form, which counts as nothing given.
func contentType(given, coding string, value []byte) (string, *web.Problem) {
	// A node of the latest release shows the coding within the type, and a client may send that back.
	given, shown := splitCoding(given)
	if coding == "" && shown != "" {
		var p *web.Problem
		if coding, p = parseCodings(shown); p != nil {
			return "", p
		}
	}
	for i := range len(given) {
		if c := given[i]; c != '\t' && (c < ' ' || c > '~') {
			return "", web.BadRequest("the Content-Type has other than printable ASCII characters")
		}
	}
	media, _, _ := strings.Cut(given, ";")
	media = strings.TrimSpace(media)
	switch {
	case media != "" && !strings.EqualFold(media, "application/x-www-form-urlencoded"):
	case utf8.Valid(value):
		given = plainText
	default:
		given = anyBytes
	}
	stored := withCoding(given, coding)
	if len(stored) > maxContentType {
		return "", web.BadRequest(fmt.Sprintf("Content-Type and Content-Encoding have %d bytes; at most %d", len(stored), maxContentType))
	}
	return stored, nil
}

// oneHeader returns a header that may be given once.
func oneHeader(h http.Header, name string) (value string, given bool, p *web.Problem) {
	values := h.Values(name)
	switch len(values) {
	case 0:
		return "", false, nil
	case 1:
		return values[0], true, nil
	}
	return "", false, web.BadRequest("header " + name + " is given twice; send it once").About(name)
}
