package web

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
)

// NDJSON is the media type of one JSON document a line.
const NDJSON = "application/x-ndjson"

// JSONLine renders v as one line. It panics if v cannot be rendered, so it is for Dunlin's own types.
func JSONLine(v any) []byte {
	var buf bytes.Buffer
	enc := json.NewEncoder(&buf)
	enc.SetEscapeHTML(false) // programs and people read it; it is not put into pages
	if err := enc.Encode(v); err != nil {
		panic("web: " + err.Error())
	}
	return buf.Bytes()
}

// EncodeJSON is JSONLine without the line end.
func EncodeJSON(v any) []byte { return bytes.TrimSuffix(JSONLine(v), []byte{'\n'}) }

// WriteJSON answers with v. It returns nil, so that a handler can return its result.
func WriteJSON(w http.ResponseWriter, status int, v any) *Problem {
	w.Header().Set("Content-Type", "application/json")
	Send(w, status, JSONLine(v))
	return nil
}

// Send answers with a body of known length.
func Send(w http.ResponseWriter, status int, body []byte) {
	w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	w.WriteHeader(status)
	_, _ = w.Write(body) // a client that has gone away needs no answer
}

// CheckJSONType refuses a body that is certainly no JSON. The Content-Type that curl -d sends by itself counts as none. also are further
// media types that the request may have.
func CheckJSONType(r *http.Request, also ...string) *Problem {
	if e := r.Header.Get("Content-Encoding"); e != "" && !strings.EqualFold(e, "identity") {
		return NewProblem(http.StatusUnsupportedMediaType, "media-type", "a body with a Content-Encoding is not read here; send it unpacked")
	}
	media, _, _ := strings.Cut(r.Header.Get("Content-Type"), ";")
	media = strings.ToLower(strings.TrimSpace(media))
	if slices.Contains(also, media) {
		return nil
	}
	switch media {
	case "", "application/json", NDJSON, "application/ndjson", "application/jsonl", "application/x-www-form-urlencoded",
		"text/plain", "application/octet-stream":
		return nil
	}
	return NewProblem(http.StatusUnsupportedMediaType, "media-type", fmt.Sprintf("%q is not read here; send JSON", Shorten(media)))
}
