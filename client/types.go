package client

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"unicode/utf8"
)

// The values of the bucket property "type". Keys of such a bucket merge by themselves, and have no contexts. Put replaces their
// value by JSON, and Delete removes it.
const (
	TypeCounter  = "counter"
	TypeSet      = "set"
	TypeDocument = "document"
)

// Add adds n, which may be negative, to a counter and returns the new count. An absent key counts as 0. Concurrent callers may get
// the same count. The client's own retries count once.
//
// In a strong bucket, Add is atomic, and obeys opt.Min and opt.Max.
func (b *Bucket) Add(ctx context.Context, key string, n int64, opt Write) (int64, *Written, error) {
	opt.ReturnBody = true
	w, err := b.change(ctx, key, &request{method: http.MethodPost, query: url.Values{"add": {strconv.FormatInt(n, 10)}}}, opt)
	if err != nil {
		return 0, nil, err
	}
	var count int64
	if w.Object == nil {
		return 0, w, fmt.Errorf("client: the answer about %s/%s has no count", b.name, key)
	}
	err = b.decodeValue(key, w.Object, &count)
	return count, w, err
}

// SetChange is a change of a set. Remove is done before Add. Removing an absent element is no error.
type SetChange struct {
	Add    []string `json:"add"`
	Remove []string `json:"remove,omitempty"`
}

// check refuses elements that encoding/json would alter.
func (c SetChange) check() error {
	for _, element := range slices.Concat(c.Add, c.Remove) {
		if !utf8.ValidString(element) {
			return badParameter("", fmt.Sprintf("the element %.64q is not UTF-8", element))
		}
	}
	return nil
}

// ChangeSet adds and removes elements of a set. An absent key counts as empty. A removal leaves a concurrent add of the same element.
func (b *Bucket) ChangeSet(ctx context.Context, key string, c SetChange, opt Write) (*Written, error) {
	if err := c.check(); err != nil {
		return nil, err
	}
	body, err := marshal(c)
	if err != nil {
		return nil, err
	}
	return b.change(ctx, key, &request{method: http.MethodPost, body: body}, opt)
}

// Patch applies a JSON merge patch (RFC 7396) to a document: null removes a field, and an object is merged. An absent key counts as
// empty. patch is encoded by encoding/json; pass JSON text as a json.RawMessage.
func (b *Bucket) Patch(ctx context.Context, key string, patch any, opt Write) (*Written, error) {
	body, err := marshal(patch)
	if err != nil {
		return nil, err
	}
	return b.change(ctx, key, &request{method: http.MethodPatch, body: body}, opt)
}

func (b *Bucket) change(ctx context.Context, key string, r *request, opt Write) (*Written, error) {
	if err := checkKey(b.name, key); err != nil {
		return nil, err
	}
	r.path, opt.ContentType = b.path(key), "application/json"
	w, _, err := b.send(ctx, r, opt)
	return w, err
}

// Count reads a counter. For an absent key it returns 0 and an error that matches ErrNotFound.
func (b *Bucket) Count(ctx context.Context, key string, opt Read) (int64, error) {
	var n int64
	err := b.GetJSON(ctx, key, &n, opt)
	return n, err
}

// Elements reads a set, sorted. For an absent key it returns nil and an error that matches ErrNotFound.
func (b *Bucket) Elements(ctx context.Context, key string, opt Read) ([]string, error) {
	var elements []string
	err := b.GetJSON(ctx, key, &elements, opt)
	return elements, err
}

// GetJSON reads a document, or any other JSON value, into v. Numbers in an interface value become json.Number, and keep their digits.
// Errors match ErrNotFound or ErrSiblings like those of Object.Value.
func (b *Bucket) GetJSON(ctx context.Context, key string, v any, opt Read) error {
	o, err := b.Get(ctx, key, opt)
	if err != nil {
		return err
	}
	return b.decodeValue(key, o, v)
}

func (b *Bucket) decodeValue(key string, o *Object, v any) error {
	value, err := o.Value()
	if err != nil {
		return err
	}
	if err = json.Unmarshal(value, new(json.RawMessage)); err == nil { // a Decoder ignores what follows the first value
		dec := json.NewDecoder(bytes.NewReader(value))
		dec.UseNumber()
		err = dec.Decode(v)
	}
	if err != nil {
		return fmt.Errorf("client: the value of %s/%s: %w", b.name, key, err)
	}
	return nil
}

// marshal is json.Marshal without the escapes for HTML, which would count against the size of a body.
func marshal(v any) ([]byte, error) {
	var buf bytes.Buffer
	enc := json.NewEncoder(&buf)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(v); err != nil {
		return nil, fmt.Errorf("client: encoding the change: %w", err)
	}
	return buf.Bytes(), nil
}

// AddOp returns the operation of a batch that does what Bucket.Add does. The Value of its Result is the new count.
func AddOp(bucket, key string, n int64) Op {
	return Op{Op: "change", Bucket: bucket, Key: key, change: &opChange{add: n}}
}

// ChangeSetOp returns the operation of a batch that does what Bucket.ChangeSet does.
func ChangeSetOp(bucket, key string, c SetChange) Op {
	return Op{Op: "change", Bucket: bucket, Key: key, change: &opChange{set: &c}}
}

// PatchOp returns the operation of a batch that does what Bucket.Patch does.
func PatchOp(bucket, key string, patch any) Op {
	return Op{Op: "change", Bucket: bucket, Key: key, change: &opChange{patch: &patch}}
}

// opChange is the change of an Op: that of a set, a patch, or else an increment.
type opChange struct {
	set   *SetChange
	patch *any
	add   int64
}

// fill puts the change into a line of a batch.
func (c *opChange) fill(line *opJSON) error {
	switch {
	case c.set != nil:
		line.Add, line.Remove = append([]string{}, c.set.Add...), c.set.Remove
		return c.set.check()
	case c.patch != nil:
		line.Patch = c.patch
	default:
		line.Add = c.add
	}
	return nil
}
