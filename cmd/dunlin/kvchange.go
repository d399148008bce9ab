package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/dunlindb/dunlin/client"
)

// changing are the arguments and flags that the changes of counters, sets and documents share.
type changing struct {
	target     `embed:""`
	acking     `embed:""`
	conditions `embed:""`
	R          string         `name:"r" placeholder:"1..N|one|local|quorum|all" help:"Replicas to hear before the change."`
	ID         string         `name:"idempotency-key" placeholder:"TEXT" help:"Name of this change. A repeated command with the same name has no second effect."`
	TTL        *time.Duration `name:"ttl" placeholder:"DURATION" help:"The whole key expires after this, e.g. 30s, 24h."`
	KeepTTL    bool           `name:"keep-ttl" help:"If the key has an expiry, keep it. --ttl applies only if it has none."`
}

// run makes a change and prints the key's new value.
func (c changing) run(ctx context.Context, s *streams, change func(context.Context, *client.Bucket, client.Write) (*client.Written, error)) error {
	opt := c.options(c.target)
	opt.IdempotencyKey, opt.ReturnBody, opt.KeepTTL, opt.R = c.ID, true, c.KeepTTL, c.R
	err := c.apply(&opt)
	if err != nil {
		return err
	}
	if opt.TTL, err = lifetime(c.TTL); err != nil {
		return err
	}
	b, ctx, done, err := c.open(ctx)
	if err != nil {
		return err
	}
	defer done()
	w, err := c.send(ctx, opt, func(ctx context.Context) (*client.Written, error) { return change(ctx, b, opt) })
	if err != nil {
		return err
	}
	remark(s.err, w)
	if w.Object == nil { // a repeated change of a key that was deleted since
		return nil
	}
	value, err := w.Object.Value()
	if err != nil {
		return c.named(err)
	}
	_, err = fmt.Fprintf(s.out, "%s\n", value)
	return err
}

type kvAdd struct {
	changing `embed:""`
	Amount   int64  `arg:"" optional:"" default:"1" help:"What to add; 1 by default. Write a negative amount last, after --."`
	Min      *int64 `placeholder:"NUMBER" help:"In a strong bucket: fail if the result would be below this."`
	Max      *int64 `placeholder:"NUMBER" help:"In a strong bucket: fail if the result would be above this."`
}

// Help is shown below the flags of add.
func (kvAdd) Help() string {
	return `The bucket must be strong, or of the type counter. An absent key counts as 0. Prints the new count.` + conditionHelp
}

// Run adds to a counter.
func (c *kvAdd) Run(ctx context.Context, s *streams) error {
	return c.run(ctx, s, func(ctx context.Context, b *client.Bucket, opt client.Write) (*client.Written, error) {
		opt.Min, opt.Max = c.Min, c.Max
		_, w, err := b.Add(ctx, c.Key, c.Amount, opt)
		return w, err
	})
}

type kvChangeSet struct {
	changing `embed:""`
	Add      []string `sep:"none" placeholder:"ELEMENT" help:"Add this element. Repeat the flag for more."`
	Remove   []string `sep:"none" placeholder:"ELEMENT" help:"Remove this element. Repeat the flag for more."`
}

// Help is shown below the flags of change-set.
func (kvChangeSet) Help() string {
	return `The bucket's type must be set. Removals are done first. Prints the new set as JSON.` + conditionHelp
}

// Run changes a set.
func (c *kvChangeSet) Run(ctx context.Context, s *streams) error {
	if len(c.Add)+len(c.Remove) == 0 {
		return errors.New("no change is given; give --add or --remove")
	}
	return c.run(ctx, s, func(ctx context.Context, b *client.Bucket, opt client.Write) (*client.Written, error) {
		return b.ChangeSet(ctx, c.Key, client.SetChange{Add: c.Add, Remove: c.Remove}, opt)
	})
}

type kvPatch struct {
	changing `embed:""`
	Value    *string `arg:"" optional:"" help:"The patch, such as '{\"milk\":null,\"eggs\":6}', or - for stdin."`
	File     string  `type:"path" placeholder:"FILE" help:"Take the patch from this file."`
}

// Help is shown below the flags of patch.
func (kvPatch) Help() string {
	return `The bucket's type must be document. The patch is a JSON object (RFC 7396): its fields are set, and null removes one.
Prints the new document.` + conditionHelp
}

// Run patches a document.
func (c *kvPatch) Run(ctx context.Context, s *streams) error {
	text, err := givenValue(c.Value, c.File, s.in)
	if err != nil {
		return err
	}
	var patch json.RawMessage
	if err := json.Unmarshal([]byte(strings.TrimPrefix(string(text), "\ufeff")), &patch); err != nil {
		return fmt.Errorf(`the patch is not JSON: %w; write one such as '{"eggs":6}'`, err)
	}
	return c.run(ctx, s, func(ctx context.Context, b *client.Bucket, opt client.Write) (*client.Written, error) {
		return b.Patch(ctx, c.Key, patch, opt)
	})
}
