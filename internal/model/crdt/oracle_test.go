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
	Keep    bool // the key's expiry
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
	return Write{Change: must(DecodeChange(c.Encode())), Expiry: r.Expiry, KeepExpiry: r.Keep, ID: r.Request, Settle: true}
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

func (h history) meets(g history) bool { return h[0]&g[0]|h[1]&g[1]|h[2]&g[2]|h[3]&g[3] != 0 }

// logged is an attempt that was applied.
type logged struct {
	request
	dot     vclock.Dot
	stamp   vclock.Stamp
	saw     history
	voided  history           // the attempts that it knew to be second ones
	settled history           // the writes up to each row's voidTo
	sets    map[string]string // JSON, by path
	drops   []string          // paths: it removes what it saw there and below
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

func (w *logged) dropsAt(path string) bool {
	return slices.ContainsFunc(w.drops, func(d string) bool { return strings.HasPrefix(path, d) })
}

// writes is the log of a run.
type writes []logged

// stands reports whether no write of h has seen what write i did at a path, and removed or replaced it.
func (log writes) stands(h history, i int, path string) bool {
	for j := i + 1; j < len(log); j++ {
		if w := &log[j]; h.has(j) && w.saw.has(i) && (w.sets[path] != "" || w.dropsAt(path)) {
			return false
		}
	}
	return true
}

// retried reports whether h has a later attempt of write i's request, or any attempt of an increment, that matches.
func (log writes) retried(h history, i int, matches func(j int) bool) bool {
	w := &log[i]
	for j := range log {
		v := &log[j]
		later := v.stamp > w.stamp || v.stamp == w.stamp && v.dot.Compare(w.dot) > 0
		if h.has(j) && w.Request.Client && v.Request == w.Request && (later || !w.Put && w.Amount != 0) && matches(j) {
			return true
		}
	}
	return false
}

// written is what a write set at one path.
type written struct {
	write int
	path  string
}

// standing returns what no write of h has seen and taken away. A value is stranded if a write took it from a later attempt.
func (log writes) standing(h history) (firm, stranded []written) {
	for i, w := range log {
		for _, path := range slices.Sorted(maps.Keys(w.sets)) {
			switch {
			case !h.has(i) || !log.stands(h, i, path):
			case log.retried(h, i, func(j int) bool { return !log.stands(h, j, path) }):
				stranded = append(stranded, written{i, path})
			default:
				firm = append(firm, written{i, path})
			}
		}
	}
	return firm, stranded
}

// values returns what shows at each path. A field that stands shows with the objects on its way.
func (log writes) values(standing []written) map[string]string {
	out, stamps := map[string]string{}, map[string]vclock.Stamp{}
	for _, at := range standing {
		w, path := &log[at.write], at.path
		value := w.sets[path]
		if later := w.stamp > stamps[path] || w.stamp == stamps[path] && value > out[path]; out[path] != "{}" && (value == "{}" || later) {
			out[path], stamps[path] = value, w.stamp
		}
		for n := range len(path) - 1 {
			if path[n] == '/' {
				out[path[:n+1]] = "{}"
			}
		}
	}
	return out
}

// uncut returns the writes of h that no delete or whole value has seen, neither themselves nor in a later attempt.
func (log writes) uncut(h history, tombstones []vclock.Dot) (out []int) {
	cut := func(j int) bool { return !log.stands(h, j, "") || slices.Contains(tombstones, log[j].dot) }
	for i := range log {
		if h.has(i) && !cut(i) && !log.retried(h, i, cut) {
			out = append(out, i)
		}
	}
	return out
}

// hole returns a path that a write of h has set and none has removed, but that the JSON lacks. It knows nothing of attempts.
func (log writes) hole(h history, text string) string {
	var value any
	_ = json.Unmarshal([]byte(text), &value)
	for i, w := range log {
		for path := range w.sets {
			at, found := value, true
			for name := range strings.SplitSeq(strings.TrimSuffix(path, "/"), "/") {
				if elements, ok := at.([]any); ok {
					found = slices.Contains(elements, any(name))
				} else if fields, _ := at.(map[string]any); found {
					at, found = fields[name]
				}
			}
			if h.has(i) && !found && !log.mayRemove(h, i, path) {
				return path
			}
		}
	}
	return ""
}

// mayRemove reports whether h has a write, not older than write i, that would leave nothing at the path.
func (log writes) mayRemove(h history, i int, path string) bool {
	for j, v := range log {
		if h.has(j) && v.stamp >= log[i].stamp && v.sets[path] == "" && v.dropsAt(path) {
			return true
		}
	}
	return false
}

// count returns the sum of the increments in h that no delete has seen, and the attempts that repeat an earlier or a deleted one.
func (log writes) count(h history) (sum int64, seconds []int) {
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
