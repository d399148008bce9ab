package backup

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/dunlindb/dunlin/internal/command/bulk"
	"github.com/dunlindb/dunlin/internal/model/crdt"
)

// smallLine is a length of JSON that cannot reach the limit of typed values, however long the paths of a document are.
const smallLine = 4 << 10

// ErrUnrestorable says that a backup is whole, and has values that no cluster accepts.
var ErrUnrestorable = errors.New("the backup is whole, but a restore cannot write all of it")

// Check is Verify, and also checks that a restore can write each value. If not, the error wraps ErrUnrestorable.
func Check(ctx context.Context, src Source) (Info, error) {
	h, err := readHead(ctx, src, "")
	if err != nil {
		return Info{}, err
	}
	sizes := newSizeCheck(h.Catalogue)
	info, err := scan(ctx, src, false, func(p part) error {
		for line := range bytes.Lines(p.lines) {
			if sizes.types[p.Bucket] == "" || len(line) <= smallLine {
				continue
			}
			r, err := parseObject(line)
			if err != nil {
				return fmt.Errorf("part %d: %w", p.Part, err)
			}
			sizes.add(r)
		}
		return nil
	})
	return info, cmp.Or(aboutRemoval(ctx, src, err), sizes.err())
}

// sizeCheck finds the keys that no restore can write.
type sizeCheck struct {
	types map[string]crdt.Type // by bucket
	first string
	count int
}

func newSizeCheck(cat Catalogue) *sizeCheck {
	c := &sizeCheck{types: map[string]crdt.Type{}}
	for _, b := range cat.Buckets {
		name, _ := b.Properties["type"].(string)
		c.types[b.Name] = crdt.Type(name)
	}
	return c
}

func (c *sizeCheck) add(r bulk.Record) {
	if t := c.types[r.Bucket]; t != "" && tooLarge(t, r.Values) {
		c.first, c.count = cmp.Or(c.first, fmt.Sprintf("key %q of bucket %s", r.Key, r.Bucket)), c.count+1
	}
}

// err wraps ErrUnrestorable if a key was too large.
func (c *sizeCheck) err() error {
	if c.count == 0 {
		return nil
	}
	keys := c.first
	if c.count > 1 {
		keys += fmt.Sprintf(" (and %d more)", c.count-1)
	}
	return fmt.Errorf("%w: %s is a typed value above the limit of 1 MiB; make it smaller in the cluster, and back up again",
		ErrUnrestorable, keys)
}

// tooLarge reports whether concurrent changes have merged a key past what one write may set. The limit counts each element
// with its whole path, so the length of the JSON does not decide. Values that are not of the type are older than the
// bucket's type, and a restore writes them as they are.
func tooLarge(t crdt.Type, values []bulk.Value) bool {
	if len(values) != 1 || values[0].ContentType != "application/json" || !json.Valid(values[0].Bytes) {
		return false
	}
	_, err := crdt.ParseValue(t, values[0].Bytes)
	return errors.Is(err, crdt.ErrTooLarge)
}
