package client

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"time"
	"unicode/utf8"
)

// Op is one operation of a batch.
type Op struct {
	Op          string // "put", "get" or "delete"; AddOp, ChangeSetOp and PatchOp make a "change"
	Bucket, Key string
	Value       []byte // of a put
	ContentType string // of a put
	Context     string // of a put or delete: what it replaces

	ContentEncoding string    // of a put, as Write.ContentEncoding
	Expires         time.Time // of a put; zero: Write.TTL or the bucket's ttl applies

	// IdempotencyKey names a put, change or delete, as Write.IdempotencyKey does.
	// Empty: the client makes one.
	IdempotencyKey string

	change *opChange
}

// Result is the answer to one operation of a batch.
type Result struct {
	Status      int
	Context     string
	Value       []byte
	ContentType string
	Siblings    []Sibling
	Problem     *Problem // why it failed; nil below status 400
	Degraded    bool     // as Object.Degraded

	ContentEncoding string    // of Value, as Sibling.ContentEncoding
	Expires         time.Time // of Value; zero: never
	SiblingCount    int       // live siblings of the key, when more than one
	Node            string    // the coordinator
	Acks            string    // e.g. "2/3"
}

type opJSON struct {
	Op          string  `json:"op"`
	Bucket      string  `json:"bucket"`
	Key         string  `json:"key"`
	KeyEncoding string  `json:"key_encoding,omitempty"` // without it utf-8
	Value       *string `json:"value,omitempty"`
	Encoding    string  `json:"encoding,omitempty"`
	ContentType string  `json:"content_type,omitempty"`
	Coding      string  `json:"content_encoding,omitempty"`
	Expires     string  `json:"expires,omitempty"`
	Context     string  `json:"context,omitempty"`
	Idempotency string  `json:"idempotency_key,omitempty"`

	Add    any      `json:"add,omitempty"`
	Remove []string `json:"remove,omitempty"`
	Patch  any      `json:"patch,omitempty"`
}

// Batch are the parameters that apply to each operation of a batch. They have no
// conditions; what is about one key or value stands in its Op. In a batch with
// gets, Read applies to the writes, too: each reads R replicas to recognise a
// repetition. So a repeated write may have a second effect unless R + W > N.
type Batch struct {
	Read  Read
	Write Write
}

func (o Batch) check() error {
	for name, value := range map[string]string{
		"If-Match": o.Read.IfMatch + o.Write.IfMatch, "If-None-Match": o.Read.IfNoneMatch + o.Write.IfNoneMatch,
		"Dunlin-Context": o.Write.Context, "Idempotency-Key": o.Write.IdempotencyKey,
		"Content-Type": o.Write.ContentType, "Content-Encoding": o.Write.ContentEncoding,
	} {
		if value != "" {
			return badParameter(name, "a batch has no "+name+" for all of its operations")
		}
	}
	if err := checkTimeout(o.Read.Timeout); err != nil {
		return err
	}
	return o.Write.check()
}

// Batch does ops in one request and returns one Result each, in their order.
// There is no atomicity across keys. Each write carries an Idempotency-Key, so
// that a batch is repeated as safely as a single write. But if it writes a key
// after another operation on that key, it is repeated only if nothing was done:
// a second run could do the earlier operation after the write.
func (c *Client) Batch(ctx context.Context, ops []Op, opt Batch) ([]Result, error) {
	if err := opt.check(); err != nil {
		return nil, err
	}
	body, reads, writes, err := encodeOps(ops)
	if err != nil || len(ops) == 0 {
		return nil, err
	}
	q := url.Values{}
	if reads {
		q = opt.Read.query()
	}
	if writes {
		for name, values := range opt.Write.query() {
			q[name] = values
		}
	}
	a, err := c.do(ctx, &request{
		method: http.MethodPost, path: "/batch", query: q, body: body, repeat: repeatable(ops), since: "0",
		header: http.Header{"Content-Type": {"application/x-ndjson"}},
	})
	if err != nil {
		return nil, err
	}
	results, err := decodeResults(a.body, len(ops))
	for i := range min(len(results), len(ops)) {
		if p := results[i].Problem; a.unsure && p != nil && ops[i].Op != "get" {
			p.doubt()
		}
	}
	return results, err
}

// repeatable reports whether no write follows another operation on its key.
func repeatable(ops []Op) bool {
	type target struct{ bucket, key string }
	seen := make(map[target]bool, len(ops))
	for _, op := range ops {
		t := target{op.Bucket, op.Key}
		if seen[t] && op.Op != "get" {
			return false
		}
		seen[t] = true
	}
	return true
}

func encodeOps(ops []Op) (body []byte, reads, writes bool, err error) {
	var buf bytes.Buffer
	enc := json.NewEncoder(&buf)
	enc.SetEscapeHTML(false)
	for i, op := range ops {
		if op.Op == "get" {
			reads = true
		} else {
			writes = true
		}
		line := opJSON{Op: op.Op, Bucket: op.Bucket, ContentType: op.ContentType, Coding: op.ContentEncoding, Context: op.Context}
		if !op.Expires.IsZero() {
			line.Expires = op.Expires.UTC().Format(time.RFC3339Nano)
		}
		if line.Key, line.KeyEncoding = textOf([]byte(op.Key)); line.KeyEncoding == "utf-8" {
			line.KeyEncoding = ""
		}
		if line.Idempotency = op.IdempotencyKey; op.Op != "get" && line.Idempotency == "" {
			line.Idempotency = NewIdempotencyKey()
		}
		if op.Op == "put" {
			text, encoding := textOf(op.Value)
			line.Value, line.Encoding = &text, encoding
		}
		if op.change != nil {
			if err := op.change.fill(&line); err != nil {
				return nil, false, false, fmt.Errorf("client: operation %d: %w", i, err)
			}
		}
		if err := enc.Encode(line); err != nil {
			return nil, false, false, fmt.Errorf("client: operation %d: %w", i, err)
		}
	}
	return buf.Bytes(), reads, writes, nil
}

// textOf returns bytes in a form that JSON can hold. JSON needs six bytes for a control character, and a node takes lines
// of twice its largest value, so text with control characters is sent as base64.
func textOf(b []byte) (text, encoding string) {
	control := func(c byte) bool { return c < ' ' && c != '\n' && c != '\r' && c != '\t' }
	if utf8.Valid(b) && !slices.ContainsFunc(b, control) {
		return string(b), "utf-8"
	}
	return base64.StdEncoding.EncodeToString(b), "base64"
}

func decodeResults(body []byte, want int) ([]Result, error) {
	dec := json.NewDecoder(bytes.NewReader(body))
	var out []Result
	for {
		var raw json.RawMessage
		err := dec.Decode(&raw)
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return out, fmt.Errorf("client: result %d of the batch: %w", len(out), err)
		}
		r, err := decodeResult(raw)
		if err != nil {
			return out, fmt.Errorf("client: result %d of the batch: %w", len(out), err)
		}
		out = append(out, r)
	}
	if len(out) != want {
		return out, fmt.Errorf("client: the batch of %d operations was answered with %d results; the rest is unknown", want, len(out))
	}
	return out, nil
}

func decodeResult(raw json.RawMessage) (Result, error) {
	var doc struct {
		Status      int           `json:"status"`
		Context     string        `json:"context"`
		Value       string        `json:"value"`
		Encoding    string        `json:"encoding"`
		ContentType string        `json:"content_type"`
		Siblings    []siblingJSON `json:"siblings"`
		Problem     *Problem      `json:"problem"`
		Degraded    bool          `json:"degraded"`

		ContentEncoding string `json:"content_encoding"`
		Expires         string `json:"expires"`
		SiblingCount    int    `json:"sibling_count"`
		Node            string `json:"node"`
		Acks            string `json:"acks"`
	}
	if err := json.Unmarshal(raw, &doc); err != nil {
		return Result{}, err
	}
	r := Result{
		Status: doc.Status, Context: doc.Context, ContentType: doc.ContentType, Problem: doc.Problem, Degraded: doc.Degraded,
		ContentEncoding: doc.ContentEncoding, SiblingCount: doc.SiblingCount, Node: doc.Node, Acks: doc.Acks,
	}
	if doc.Expires != "" {
		r.Expires = anyTime(doc.Expires)
	}
	var err error
	if r.Value, err = decode(doc.Value, doc.Encoding); err != nil {
		return Result{}, err
	}
	if r.Siblings, err = siblingsOf(doc.Siblings); err != nil {
		return Result{}, err
	}
	if r.Status >= 400 && r.Problem == nil {
		// The problem's members may stand in the line itself.
		r.Problem = &Problem{}
		if err := json.Unmarshal(raw, r.Problem); err != nil {
			return Result{}, err
		}
	}
	if r.Problem != nil && r.Problem.Status == 0 {
		r.Problem.Status = r.Status
	}
	return r, nil
}
