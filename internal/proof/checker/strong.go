package checker

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"
)

// Add is a kind of request that only keys of strong buckets have here.
const Add Kind = "add"

// StrongOp is a request for a key of a strong bucket, with all its retries. Values are numbers. A request that certainly
// changed nothing and told nothing is not recorded.
type StrongOp struct {
	Key        string        `json:"key"` // KeyName
	Client     int           `json:"client"`
	Begin      time.Duration `json:"begin"`
	End        time.Duration `json:"end"`
	Kind       Kind          `json:"kind"`
	Number     int64         `json:"number,omitempty"` // the value of Put, or the amount of Add
	Min        *int64        `json:"min,omitempty"`
	TTL        time.Duration `json:"ttl,omitempty"`
	IfVersion  uint64        `json:"if_version,omitempty"` // must be one that an earlier answer has told
	IfAbsent   bool          `json:"if_absent,omitempty"`
	StrongSeen `json:"seen"`
}

// StrongSeen is the answer to a StrongOp.
type StrongSeen struct {
	Unknown bool `json:"unknown,omitempty"` // the write may take effect at any time after its beginning, or never
	Refused bool `json:"refused,omitempty"` // its condition or its bound did not hold
	// Found, Value, Version and Fence describe the key after a Get, or after a Put or Add that took effect.
	Found   bool   `json:"found,omitempty"`
	Value   int64  `json:"value,omitempty"`
	Version uint64 `json:"version,omitempty"`
	Fence   uint64 `json:"fence,omitempty"`
}

func (o *StrongOp) String() string {
	text := fmt.Sprintf("%v..%v client %d: %s %d", o.Begin, o.End, o.Client, o.Kind, o.Number)
	if o.Min != nil {
		text += fmt.Sprint(" min ", *o.Min)
	}
	return text + fmt.Sprintf(" ttl %v if version %d, if absent %v: %+v", o.TTL, o.IfVersion, o.IfAbsent, o.StrongSeen)
}

// RecordStrong adds a request, which must not be changed afterwards.
func (h *History) RecordStrong(o *StrongOp) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.Strong = append(h.Strong, o)
}

// register is a strong key as one copy would hold it.
type register struct {
	found          bool
	value          int64
	version, fence uint64 // 0: no answer has told it yet
	floor          uint64 // the highest version that was told
	// The value expires within this time. Both ends are 0 if it never does.
	from, until time.Duration
}

// judgeStrong has Porcupine search, for each key, an order of its requests that one copy would have answered alike.
func (h *History) judgeStrong(followed []*StrongOp) (out []Violation) {
	model := porcupine.NondeterministicModel{
		Init: func() []any { return []any{register{}} },
		Step: func(state, op, _ any) []any { return state.(register).step(op.(*StrongOp), &h.Options) },
	}
	keys := map[string][]porcupine.Operation{}
	for _, o := range slices.Concat(h.Strong, followed) {
		end := int64(o.End)
		if o.Unknown {
			end = math.MaxInt64 // after all others, it is as good as never
		}
		keys[o.Key] = append(keys[o.Key], porcupine.Operation{Input: o, Call: int64(o.Begin), Return: end})
	}
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		if ops := keys[key]; !porcupine.CheckOperations(model.ToModel(), ops) {
			out = append(out, Violation{NotLinearizable, key, describe(model.ToModel(), ops)})
		}
	}
	return out
}

// describe lists the requests around the first one that fits no order.
func describe(model porcupine.Model, ops []porcupine.Operation) string {
	_, info := porcupine.CheckOperationsVerbose(model, ops, 0)
	var longest []int
	for _, order := range info.PartialLinearizations()[0] {
		if len(order) > len(longest) {
			longest = order
		}
	}
	var stuck time.Duration = math.MaxInt64
	for i, o := range ops {
		if !slices.Contains(longest, i) {
			stuck = min(stuck, time.Duration(o.Return))
		}
	}
	var lines []string
	for _, o := range slices.SortedFunc(slices.Values(ops), func(a, b porcupine.Operation) int { return cmp.Compare(a.Call, b.Call) }) {
		if time.Duration(o.Call) <= stuck {
			lines = append(lines, o.Input.(*StrongOp).String())
		}
	}
	return fmt.Sprintf("no order of the requests explains the answer at %v:\n%s", stuck, strings.Join(lines[max(0, len(lines)-12):], "\n"))
}

// step returns the states that a request can leave behind with its answer. A value may have expired before.
func (r register) step(o *StrongOp, opt *Options) (next []any) {
	var before []register
	if r.until == 0 || o.Begin <= r.until || o.Unknown {
		before = append(before, r)
	}
	if r.until != 0 && (o.End >= r.from || o.Unknown) {
		before = append(before, register{floor: r.floor})
	}
	for _, r := range before {
		if after, ok := r.apply(o, opt); ok {
			next = append(next, after)
		}
	}
	return next
}

func (r register) apply(o *StrongOp, opt *Options) (after register, ok bool) {
	value := o.Number
	if o.Kind == Add {
		value += r.value
	}
	switch {
	case o.Kind == Get:
		return r.told(o)
	case o.IfAbsent && r.found, o.IfVersion != 0 && o.IfVersion != r.version, o.Min != nil && value < *o.Min:
		return r, o.Refused || o.Unknown
	case o.Refused:
		return r, false
	case o.Kind == Delete:
		return register{floor: r.floor}, true
	}
	after = register{found: true, value: value, fence: r.fence, floor: r.floor}
	if o.TTL > 0 {
		// A value may last longer by as much as clocks differ, jumps included. Only clocks that jump may make it shorter.
		after.from, after.until = o.Begin+o.TTL-opt.Jump-time.Millisecond, o.End+o.TTL+opt.Skew+time.Millisecond
		if o.Unknown {
			after.until = math.MaxInt64
		}
	}
	if o.Unknown {
		return after, true
	}
	if !r.found {
		after.fence = o.Version
	}
	return after.told(o)
}

// told compares the state with an answer, and learns version and fence from it.
func (r register) told(o *StrongOp) (register, bool) {
	if !r.found || !o.Found {
		return r, r.found == o.Found
	}
	ok := r.value == o.Value && (r.version == o.Version || r.version == 0 && o.Version > r.floor) &&
		cmp.Or(r.fence, o.Fence) == o.Fence && 0 < o.Fence && o.Fence <= o.Version
	r.version, r.fence, r.floor = o.Version, o.Fence, o.Version
	return r, ok
}
