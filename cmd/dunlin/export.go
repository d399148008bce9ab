package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/command/bulk"
)

type exportCmd struct {
	nodes    `embed:""`
	Bucket   string        `arg:"" help:"Bucket to read."`
	Format   string        `enum:"ndjson,csv" default:"ndjson" placeholder:"ndjson|csv" help:"One JSON object a line, or a table."`
	Prefix   string        `placeholder:"TEXT" help:"Only keys with this prefix."`
	Siblings string        `enum:"refuse,newest,all" default:"refuse" placeholder:"refuse|newest|all" help:"For a key with several values: leave it out and fail, write the newest value, or write all."`
	R        string        `name:"r" placeholder:"1..N|one|local|quorum|all" help:"Replicas to hear for each key. Default: the bucket's r, and at least a majority if one answers."`
	BOM      bool          `name:"bom" help:"Begin with a byte-order mark, which Excel needs to recognise UTF-8."`
	Timeout  time.Duration `default:"30s" placeholder:"DURATION" help:"Time limit for each page of keys, at most 60s."`
}

// Help is shown below the flags of export.
func (exportCmd) Help() string {
	return `The records go to stdout, in the order of their keys, and dunlin import reads them back byte for byte. Bytes that
are no text are written as base64. In CSV, so is text that a spreadsheet would take for a formula. A spreadsheet
also changes cells such as 007 and 3/4, unless you open each column as text.

An export is no snapshot: writes during it may or may not be in it.`
}

// Run writes the bucket to stdout.
func (c *exportCmd) Run(ctx context.Context, s *streams) error {
	cluster, err := c.connect(ctx, client.Options{})
	if err != nil {
		return err
	}
	defer cluster.Close()
	written, leftOut := 0, 0
	err = bulk.Export(ctx, cluster, c.Bucket, s.out, bulk.ExportOptions{
		CSV: c.Format == "csv", ByteOrderMark: c.BOM, Prefix: c.Prefix, Timeout: c.Timeout, Siblings: bulk.Siblings(c.Siblings),
		R:       c.R,
		Note:    func(text string) { fmt.Fprintln(s.err, "note: "+text) },
		Written: func(string) { written++ },
		LeftOut: func(key string) {
			if leftOut++; leftOut <= maxReported {
				fmt.Fprintf(s.err, "%s has several values\n", listed(key))
			}
		},
	})
	switch {
	case err != nil && ctx.Err() != nil:
		return errors.New("interrupted; the output is incomplete")
	case err != nil:
		return fmt.Errorf("%s: %w; the output is incomplete", c.Bucket, plain(err))
	case leftOut > 0:
		return fmt.Errorf("keys with several values were left out: %d of %d; give --siblings newest or --siblings all", leftOut, leftOut+written)
	case written == 0:
		fmt.Fprintf(s.err, "no keys were found in %s; dunlin bucket ls lists the buckets\n", c.Bucket)
	}
	return nil
}
