package client

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"
	"unicode/utf8"
)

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
	KeepTTL     bool    `json:"keepttl,omitempty"`
	Context     string  `json:"context,omitempty"`
	Idempotency string  `json:"idempotency_key,omitempty"`
	IfNoneMatch string  `json:"if_none_match,omitempty"`

	Add    any      `json:"add,omitempty"`
	Remove []string `json:"remove,omitempty"`
	Patch  any      `json:"patch,omitempty"`
	Min    *int64   `json:"min,omitempty"`
	Max    *int64   `json:"max,omitempty"`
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
		line.KeepTTL, line.Min, line.Max = op.KeepTTL, op.Min, op.Max
		if !op.Expires.IsZero() {
			line.Expires = op.Expires.UTC().Format(time.RFC3339Nano)
		}
		if line.Key, line.KeyEncoding = textOf([]byte(op.Key)); line.KeyEncoding == "utf-8" {
			line.KeyEncoding = ""
		}
		line.Idempotency, line.IfNoneMatch = op.IdempotencyKey, op.IfNoneMatch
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
		Repeated        bool   `json:"repeated"`
		Node            string `json:"node"`
		Acks            string `json:"acks"`
	}
	if err := json.Unmarshal(raw, &doc); err != nil {
		return Result{}, err
	}
	r := Result{
		Status: doc.Status, Context: doc.Context, ContentType: doc.ContentType, Problem: doc.Problem, Degraded: doc.Degraded,
		ContentEncoding: doc.ContentEncoding, SiblingCount: doc.SiblingCount, Repeated: doc.Repeated, Node: doc.Node, Acks: doc.Acks,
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
