package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/dunlindb/dunlin/client"
)

type kvWatch struct {
	nodes  `embed:""`
	Bucket string `arg:"" help:"Bucket: A-Z a-z 0-9 . _ -"`
	Key    string `arg:"" help:"Key, any text."`
	R      string `name:"r" placeholder:"1..N|one|local|quorum|all" help:"Replicas to hear from."`
	Count  uint   `placeholder:"NUMBER" help:"End after so many lines. The first one is the present state."`
	Output string `enum:"value,json" default:"value" short:"o" placeholder:"value|json" help:"How to print."`
}

// Help is shown below the flags of watch.
func (kvWatch) Help() string {
	return `Prints one line now, and one for each change. A value of several lines is quoted, and concurrent values are separated by tabs.
Scripts should use -o json: a key without a value has no siblings there.`
}

// Run prints the states of a key until it is interrupted.
func (c *kvWatch) Run(ctx context.Context, s *streams) error {
	cl, err := c.connect(ctx, client.Options{})
	if err != nil {
		return err
	}
	var (
		lines  uint
		failed error // the latest error, which ends the command if Watch gives up
	)
	for o, err := range cl.Bucket(c.Bucket).Watch(ctx, c.Key, client.Read{R: c.R}) {
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			failed = target{Bucket: c.Bucket, Key: c.Key}.named(err)
			if lines == 0 || isFinal(err) {
				break
			}
			fmt.Fprintf(s.err, "dunlin: %v; trying again\n", failed)
			continue
		}
		if err := c.print(s.out, o); err != nil {
			return err
		}
		if lines++; lines == c.Count {
			return nil
		}
	}
	return failed
}

// isFinal reports whether a node has refused the request itself, so that asking again does not help.
func isFinal(err error) bool {
	p, ok := errors.AsType[*client.Problem](err)
	return ok && p.Status < http.StatusInternalServerError && p.Status != http.StatusTooManyRequests
}

// print writes a state as one line. o is nil if the key has no value.
func (c *kvWatch) print(w io.Writer, o *client.Object) error {
	if c.Output == "json" {
		return printJSON(w, cmp.Or(o, &client.Object{}))
	}
	values := []string{"(absent)"}
	if o != nil {
		values = nil
		for _, v := range o.Siblings {
			if v.Deleted {
				values = append(values, "(deleted)")
			} else {
				values = append(values, listed(strings.TrimSuffix(string(v.Value), "\n")))
			}
		}
	}
	_, err := fmt.Fprintln(w, strings.Join(values, "\t"))
	return err
}
