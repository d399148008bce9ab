package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/dunlindb/dunlin/client"
)

// exitLockFree is the exit code of holder if nobody holds the lock.
const exitLockFree = 2

type holderCmd struct {
	nodes  `embed:""`
	Bucket string `arg:"" help:"A strong bucket."`
	Key    string `arg:"" help:"Name of the lock."`
	Watch  bool   `help:"Print a line now, and one whenever the holder changes. The line is empty while the lock is free."`
	Output string `enum:"name,json" default:"name" short:"o" placeholder:"name|json" help:"How to print. JSON has the fence, too, and is null while the lock is free."`
}

// Help is shown below the flags of holder.
func (holderCmd) Help() string {
	return `Prints the name that the holder gave to dunlin lock --holder. Without --watch, the exit code is 2 if the lock is free.`
}

// Run prints the holder of a lock.
func (c *holderCmd) Run(ctx context.Context, s *streams) error {
	cl, err := c.connect(ctx, client.Options{})
	if err != nil {
		return err
	}
	b := cl.Bucket(c.Bucket)
	if c.Watch {
		return c.watch(ctx, s, b)
	}
	holder, err := b.Holder(ctx, c.Key)
	switch {
	case errors.Is(err, client.ErrNotFound):
		return &exitCode{exitLockFree, c.named(errors.New("the lock is free"))}
	case err != nil:
		return c.named(err)
	}
	return c.print(s.out, &holder)
}

func (c *holderCmd) named(err error) error { return target{Bucket: c.Bucket, Key: c.Key}.named(err) }

// watch prints each holder until it is interrupted.
func (c *holderCmd) watch(ctx context.Context, s *streams, b *client.Bucket) (failed error) {
	printed := false
	for holder, err := range b.WatchHolder(ctx, c.Key) {
		switch {
		case ctx.Err() != nil:
			return nil
		case err == nil:
			if err := c.print(s.out, holder); err != nil {
				return err
			}
			printed = true
		case !printed || isFinal(err):
			return c.named(err)
		default:
			failed = c.named(err)
			fmt.Fprintf(s.err, "dunlin: %v; trying again\n", failed)
		}
	}
	return failed
}

// print writes one line. holder is nil if the lock is free.
func (c *holderCmd) print(w io.Writer, holder *client.Holder) (err error) {
	switch {
	case c.Output == "json":
		err = json.NewEncoder(w).Encode(holder)
	case holder == nil:
		_, err = fmt.Fprintln(w)
	default:
		_, err = fmt.Fprintln(w, listed(holder.Name))
	}
	return err
}
