package api

import (
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/internal/kv"
	"github.com/dunlindb/dunlin/internal/model/crdt"
	"github.com/dunlindb/dunlin/vclock"
)

// mergePatch is the media type of RFC 7396.
const mergePatch = "application/merge-patch+json"

// post answers POST of a key: with the parameter add it changes a counter, otherwise a set.
func (a *api) post(w http.ResponseWriter, r *http.Request, q web.Query) *web.Problem {
	amount, adds := q.Get("add")
	if !adds {
		return a.changeByBody(w, r, q, crdt.Set)
	}
	wr, p := a.writeOf(w, r, q, false)
	if p != nil {
		return p
	}
	body, p := a.readValue(w, r, wr.Bucket)
	if p != nil {
		return p
	}
	if len(body) > 0 {
		return web.BadParameter("add", "a request with add has no body; to change a set, send the body without the parameter")
	}
	wr.Change, wr.Value, wr.ReturnBody = crdt.Counter, []byte(amount), true
	return a.store(w, r, wr)
}

// patch answers PATCH of a key, which changes a document.
func (a *api) patch(w http.ResponseWriter, r *http.Request, q web.Query) *web.Problem {
	return a.changeByBody(w, r, q, crdt.Document)
}

// changeByBody answers a request whose body is a change of the type t.
func (a *api) changeByBody(w http.ResponseWriter, r *http.Request, q web.Query, t crdt.Type) *web.Problem {
	wr, p := a.writeOf(w, r, q, false)
	if p != nil {
		return p
	}
	if wr.Value, p = a.readValue(w, r, wr.Bucket); p != nil {
		return p
	}
	if p := web.CheckJSONType(r, mergePatch); p != nil && wr.Props.Type == t { // else the wrong type is the better answer
		if t == crdt.Document {
			w.Header().Set("Accept-Patch", mergePatch)
		}
		return p
	}
	wr.Change = t
	return a.store(w, r, wr)
}

// takeChange reads the change of a line of a batch.
func (wr *write) takeChange(o operation) *web.Problem {
	switch {
	case o.value != nil:
		return web.BadParameter("value", "a change has no value, but add, remove or patch")
	case !o.hasChange():
		return web.BadParameter("op", "a change has add (a counter), add and remove (a set), or patch (a document)")
	case o.patch != nil && (o.add != nil || o.remove != nil):
		return web.BadParameter("patch", "a change has patch, or add and remove, but not both")
	case o.patch != nil:
		wr.Change, wr.Value = crdt.Document, o.patch
	case o.remove != nil || o.add[0] == '[':
		wr.Change, wr.Value = crdt.Set, slices.Concat([]byte(`{"add":`), web.EncodeJSON(o.add), []byte(`,"remove":`), web.EncodeJSON(o.remove), []byte("}"))
	case strings.ContainsRune("-0123456789", rune(o.add[0])):
		wr.Change, wr.Value, wr.ReturnBody = crdt.Counter, o.add, true
	default:
		return web.BadParameter("add", "add is a number without quotes for a counter, or an array of strings for a set")
	}
	return nil
}

// changeForms say how to change a key of each type.
var changeForms = map[crdt.Type]string{
	"":            `write a whole value with PUT (curl -X PUT; -d alone sends a POST), or first give the bucket a type: PUT /buckets/{bucket} with {"type":…}`,
	crdt.Counter:  `send POST with ?add=5 in the URL, or "add":5 in a batch`,
	crdt.Set:      `send POST with {"add":["a"],"remove":["b"]}, or these fields in a batch`,
	crdt.Document: `send PATCH with {"name":1}, or "patch":{"name":1} in a batch`,
}

// changeRefusal returns the answer to an error that only counters, sets and documents have. For other errors it returns nil.
func changeRefusal(err error) *web.Problem {
	if wrong, ok := errors.AsType[*kv.TypeError](err); ok {
		return web.NewProblem(http.StatusBadRequest, "wrong-change", err.Error()+"; "+changeForms[wrong.Bucket])
	}
	switch {
	case errors.Is(err, kv.ErrContext):
		return web.NewProblem(http.StatusBadRequest, "context", err.Error()+"; send the request without it").About(headerContext)
	case errors.Is(err, crdt.ErrMalformed):
		return web.BadRequest(err.Error())
	case errors.Is(err, crdt.ErrTooLarge):
		return web.NewProblem(http.StatusRequestEntityTooLarge, "too-large", err.Error())
	case errors.Is(err, crdt.ErrOverflow):
		return web.NewProblem(http.StatusUnprocessableEntity, "overflow", err.Error())
	case errors.Is(err, crdt.ErrWrongType):
		return web.NewProblem(http.StatusConflict, "wrong-type", err.Error())
	case errors.Is(err, vclock.ErrClock) && !errors.As(err, new(*kv.ConflictError)): // no context can shorten the clock of a typed key
		return web.NewProblem(http.StatusConflict, "clock-too-long", err.Error()+"; leave the key idle for some minutes while all members are up, or use another key")
	}
	return nil
}
