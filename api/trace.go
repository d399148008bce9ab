package api

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"slices"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/internal/peer"
)

// headerTrace carries a request's time line, as one line of JSON.
const headerTrace = "Dunlin-Trace"

type traceKey struct{}

// traceOf returns the trace that the request asked for, nil if it asked for none.
func traceOf(ctx context.Context) *peer.Trace {
	t, _ := ctx.Value(traceKey{}).(*peer.Trace)
	return t
}

type traceJSON struct {
	Micros int64  `json:"us"` // since the request began
	Node   string `json:"node"`
	Kind   string `json:"kind"`
	Detail string `json:"detail,omitempty"`
}

func (a *api) traceJSON(t *peer.Trace) []traceJSON {
	out := []traceJSON{}
	for _, e := range t.Events() {
		out = append(out, traceJSON{e.At.Microseconds(), a.nameOf(e.Node), e.Kind, e.Detail})
	}
	return out
}

// roomForHeaders is what nginx reads of an answer's headers by default, less the lines that are added after the trace.
const roomForHeaders = 4<<10 - 300

// setTrace sets the trace's header. It leaves out a write's first read if the headers would get too long for a proxy.
func setTrace(h http.Header, steps []traceJSON) {
	for {
		h.Set(headerTrace, string(web.EncodeJSON(steps)))
		var all bytes.Buffer
		must(h.Write(&all))
		end := slices.IndexFunc(steps, func(s traceJSON) bool { return s.Kind == peer.StepHeard })
		if end < 0 || all.Len() <= roomForHeaders {
			return
		}
		steps = steps[end+1:]
	}
}

// traced makes a handler obey trace=1: the answer has the time line of the request in its header. If the client accepts JSON,
// the answer is JSON and has the time line in a member "trace" instead.
func traced(h handler) handler {
	return func(a *api, w http.ResponseWriter, r *http.Request, q web.Query) *web.Problem {
		if on, _ := q.Boolean("trace", false); !on {
			return h(a, w, r, q)
		}
		t := peer.NewTrace()
		r = r.WithContext(context.WithValue(r.Context(), traceKey{}, t))
		tw := &traceWriter{ResponseWriter: w, api: a, trace: t, object: accepts(r, objectType)}
		tw.json = tw.object || wantsJSON(r)
		if tw.json {
			recorderOf(w).memory.traced = true
			r.Header = r.Header.Clone()
			r.Header.Del("Range") // the answer is a document, not the value
		}
		p := h(a, tw, r, q)
		if p != nil {
			return a.tracedProblem(w, t, p, tw.json)
		}
		tw.finish()
		return nil
	}
}

// tracedProblem adds the time line to an error answer.
func (a *api) tracedProblem(w http.ResponseWriter, t *peer.Trace, p *web.Problem, body bool) *web.Problem {
	if body {
		p.Extend("trace", a.traceJSON(t))
		return p
	}
	setTrace(w.Header(), a.traceJSON(t))
	return p
}

// traceWriter adds the time line to an answer when it is known: when the answer is about to be written.
type traceWriter struct {
	http.ResponseWriter
	api    *api
	trace  *peer.Trace
	json   bool // the trace goes into the body
	object bool // the client accepts objectType
	status int
	body   bytes.Buffer
}

// WriteHeader sets the trace's header, unless the trace goes into the body.
func (t *traceWriter) WriteHeader(status int) {
	if t.status != 0 {
		return
	}
	t.status = status
	if !t.json {
		setTrace(t.Header(), t.api.traceJSON(t.trace))
		t.ResponseWriter.WriteHeader(status)
	}
}

// Write passes the body on, or keeps it for finish.
func (t *traceWriter) Write(b []byte) (int, error) {
	if t.status == 0 {
		t.WriteHeader(http.StatusOK)
	}
	if t.json {
		return t.body.Write(b)
	}
	return t.ResponseWriter.Write(b)
}

// Unwrap lets http.ResponseController reach the connection.
func (t *traceWriter) Unwrap() http.ResponseWriter { return t.ResponseWriter }

// finish writes an answer that waits for its trace. A document of Dunlin's gets one more member. A stored value goes into the member
// "value" of a new document, even if it is JSON itself.
func (t *traceWriter) finish() {
	if !t.json || t.status == 0 {
		return
	}
	h := t.Header()
	doc := map[string]any{}
	switch {
	case h.Get("Content-Security-Policy") != "" && !t.object && t.status != http.StatusMultipleChoices: // values, but not as an object or as siblings
		doc = t.storedValue()
		h.Del("Content-Encoding")
		h.Set("Content-Type", "application/json")
	case t.body.Len() > 0:
		var members map[string]json.RawMessage
		must(json.Unmarshal(t.body.Bytes(), &members))
		for name, value := range members {
			doc[name] = value
		}
	default:
		h.Set("Content-Type", "application/json")
	}
	doc["trace"] = t.api.traceJSON(t.trace)
	if t.status == http.StatusNoContent {
		t.status = http.StatusOK
	}
	h.Del("ETag") // of another representation
	web.Send(t.ResponseWriter, t.status, web.JSONLine(doc))
}

// storedValue returns the members that show the value in the answer.
func (t *traceWriter) storedValue() map[string]any {
	doc := map[string]any{}
	doc["value"], doc["encoding"] = text(t.body.Bytes())
	for member, header := range map[string]string{"content_type": "Content-Type", "content_encoding": "Content-Encoding", "expires": headerExpires} {
		if v := t.Header().Get(header); v != "" {
			doc[member] = v
		}
	}
	return doc
}
