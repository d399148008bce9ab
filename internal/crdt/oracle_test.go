package crdt

import (
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/dunlindb/dunlin/vclock"
)

// request is a client's write as the oracles see it.
type request struct {
	Type    Type
	Delete  bool
	Put     bool
	Amount  int64          // of a counter: what to add, or the value of a PUT
	Add     []string       // of a set
	Remove  []string       // of a set
	Patch   map[string]any // of a document: a merge patch, or the value of a PUT
	Expiry  int64
	Request vclock.WriteID
}

// write builds the request's change as a node does: from text, and through the bytes that it forwards.
func (r request) write() Write {
	var c Change
	switch {
	case r.Delete:
		c = Delete(r.Type)
	case r.Put:
		value := map[Type]any{Counter: r.Amount, Set: r.Add, Document: r.Patch}[r.Type]
		c = must(ParseValue(r.Type, []byte(jsonOf(value))))
	case r.Type == Counter:
		c = must(ParseAdd(strconv.FormatInt(r.Amount, 10)))
	case r.Type == Set:
		c = must(ChangeSet(r.Add, r.Remove))
	default:
		c = must(ParsePatch([]byte(jsonOf(r.Patch))))
	}
	return Write{Change: must(DecodeChange(c.Encode())), Expiry: r.Expiry, ID: r.Request}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func jsonOf(v any) string { return string(must(json.Marshal(v))) }

// shown returns the JSON of the key's typed value, or "".
func shown(o vclock.Object, now int64) string {
	for _, s := range Show(o, now).Answer(now, false).Live {
		if s.ContentType == "application/json" {
			return string(s.Value)
		}
	}
	return ""
}

// The oracles know nothing of rows, entries, receipts or folds.

// sequential is the value on a single machine.
type sequential struct {
	exists bool
	count  int64
	set    map[string]bool
	doc    any
}

func (s *sequential) do(c request) {
	if c.Put || c.Delete || !s.exists {
		*s = sequential{set: map[string]bool{}}
	}
	s.exists, s.count = !c.Delete, s.count+c.Amount
	for _, name := range c.Remove {
		delete(s.set, name)
	}
	for _, name := range c.Add {
		s.set[name] = true
	}
	if c.Put {
		_ = json.Unmarshal([]byte(jsonOf(c.Patch)), &s.doc)
	} else {
		s.doc = mergePatch(s.doc, c.Patch)
	}
}

// mergePatch does what RFC 7396 says.
func mergePatch(target, patch any) any {
	fields, ok := patch.(map[string]any)
	if !ok {
		return patch
	}
	out, _ := target.(map[string]any)
	if out == nil {
		out = map[string]any{}
	}
	for name, value := range fields {
		if value == nil {
			delete(out, name)
		} else {
			out[name] = mergePatch(out[name], value)
		}
	}
	return out
}

func (s *sequential) show(t Type) string {
	switch {
	case !s.exists:
		return ""
	case t == Counter:
		return strconv.FormatInt(s.count, 10)
	case t == Set:
		return sortedNames(s.set)
	}
	return jsonOf(s.doc)
}

func sortedNames[T any](m map[string]T) string {
	return jsonOf(append([]string{}, slices.Sorted(maps.Keys(m))...))
}

// history is a set of writes, by their places in the log.
type history [4]uint64

func (h history) has(i int) bool { return h[i/64]>>(i%64)&1 == 1 }

func (h *history) add(i int) { h[i/64] |= 1 << (i % 64) }

func (h *history) join(g history) {
	for i := range h {
		h[i] |= g[i]
	}
}

// logged is an attempt that was applied.
type logged struct {
	request
	dot    vclock.Dot
	stamp  vclock.Stamp
	saw    history
	voided history           // the attempts that it knew to be second ones
	sets   map[string]string // JSON, by path
	drops  []string          // paths: it removes what it saw there and below
}

func newWrite(c request, s vclock.Sibling, saw history) logged {
	w := logged{request: c, dot: s.Dot, stamp: s.Stamp, saw: saw, sets: map[string]string{}}
	if c.Put || c.Delete {
		w.drops = append(w.drops, "")
	}
	if c.Put && c.Type == Counter {
		w.sets[""] = strconv.FormatInt(c.Amount, 10)
	}
	for _, name := range c.Remove {
		w.drops = append(w.drops, name+"/")
	}
	for _, name := range c.Add {
		w.sets[name+"/"] = "true"
	}
	w.flatten("", c.Patch)
	return w
}

func (w *logged) flatten(at string, fields map[string]any) {
	for name, value := range fields {
		path := at + name + "/"
		if inner, ok := value.(map[string]any); ok {
			w.sets[path] = "{}"
			w.flatten(path, inner)
			continue
		}
		if w.drops = append(w.drops, path); value != nil || w.Put {
			w.sets[path] = jsonOf(value)
		}
	}
}

// writes is the log of a run.
type writes []logged

// stands reports whether no write of h has seen what write i did at a path, and removed or replaced it.
func (log writes) stands(h history, i int, path string) bool {
	for j := i + 1; j < len(log); j++ {
		if w := &log[j]; h.has(j) && w.saw.has(i) &&
			(w.sets[path] != "" || slices.ContainsFunc(w.drops, func(d string) bool { return strings.HasPrefix(path, d) })) {
			return false
		}
	}
	return true
}

// values returns what h leaves at each path.
func (log writes) values(h history) map[string]string {
	out, stamps := map[string]string{}, map[string]vclock.Stamp{}
	for i, w := range log {
		for path, value := range w.sets {
			later := w.stamp > stamps[path] || w.stamp == stamps[path] && value > out[path]
			if h.has(i) && out[path] != "{}" && (value == "{}" || later) && log.stands(h, i, path) {
				out[path], stamps[path] = value, w.stamp
			}
		}
	}
	return out
}

// count returns the sum of the requests in h that no delete has seen, and the attempts that repeat an earlier or a deleted one.
func (log writes) count(h history) (sum int64, seconds []int) {
	sum, _ = strconv.ParseInt(log.values(h)[""], 10, 64)
	for i, w := range log {
		if !h.has(i) || w.Put || w.Delete || !log.stands(h, i, "") {
			continue
		}
		second := false
		for j, v := range log {
			first := v.stamp < w.stamp || v.stamp == w.stamp && v.dot.Compare(w.dot) < 0
			second = second || h.has(j) && w.Request.Client && v.Request == w.Request && (first || !log.stands(h, j, ""))
		}
		if second {
			seconds = append(seconds, i)
		} else {
			sum += w.Amount
		}
	}
	return sum, seconds
}

// document puts values together, parents first. Every value that stands must show.
func document(values map[string]string) map[string]any {
	root := map[string]any{}
	for _, path := range slices.Sorted(maps.Keys(values)) {
		at, names := root, strings.Split(strings.TrimSuffix(path, "/"), "/")
		for _, name := range names[:len(names)-1] {
			at = at[name].(map[string]any)
		}
		if at[names[len(names)-1]] = json.RawMessage(values[path]); values[path] == "{}" {
			at[names[len(names)-1]] = map[string]any{}
		}
	}
	return root
}

// sumOfSome reports whether some of the amounts add up to n.
func sumOfSome(n int64, amounts []int64) bool {
	return n == 0 || len(amounts) > 0 && (sumOfSome(n, amounts[1:]) || sumOfSome(n-amounts[0], amounts[1:]))
}
