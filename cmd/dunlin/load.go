package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/command/bulk"
)

type loadCmd struct {
	nodes       `embed:""`
	First       string        `arg:"" name:"bucket" help:"Bucket to write to. Leave it out if --bucket is given."`
	File        string        `arg:"" optional:"" help:"File of records, or - for stdin."`
	Bucket      string        `placeholder:"NAME" help:"Bucket to write to, in place of the first argument."`
	W           string        `name:"w" placeholder:"1..N|one|local|each|quorum|all" help:"Replicas to wait for with each write."`
	DW          string        `name:"dw" placeholder:"0..W|one|local|each|quorum|all" help:"Replicas that must have it on disk."`
	Timeout     time.Duration `default:"5s" placeholder:"DURATION" help:"Time limit of one write, at most 60s."`
	GiveUp      time.Duration `default:"2m" placeholder:"DURATION" help:"Stop when one record cannot be written for so long; resume later."`
	Existing    string        `placeholder:"replace|keep|add" help:"For a key that holds another value: replace it, keep it, or add a sibling. Default: refuse the record; in a bucket without siblings, replace."`
	Concurrency int           `default:"8" placeholder:"NUMBER" help:"Batches of writes under way at once, 1..1024."`
	KeyField    string        `placeholder:"NAME" help:"The field that holds the key, such as id or Item.id.S; alone, the whole line is the value. Default: key."`
	ValueField  string        `placeholder:"NAME" help:"The field that holds the value. Default: value."`
	Records     string        `placeholder:"NAME" help:"The field of a JSON object that holds the list of records, such as kvs or Items."`
	KeyEncoding string        `placeholder:"base64" help:"Encoding of keys whose record names none."`
	Encoding    string        `placeholder:"base64" help:"Encoding of values whose record names none."`
	Raw         bool          `help:"The whole line is the value."`
	Charset     string        `placeholder:"NAME" help:"Encoding of a file that is not UTF-8 or UTF-16, such as windows-1252."`
	State       string        `type:"path" placeholder:"FILE" help:"Where progress is kept. Default: the file's name + .dunlin-load; stdin: nowhere."`
	Restart     bool          `help:"Import all records, also those that an earlier run has finished."`
	Acked       string        `type:"path" placeholder:"FILE" help:"Append a line of JSON for each acknowledged record: key, and the node that coordinated the write."`
	JSON        bool          `name:"json" help:"Print the summary as JSON."`
}

// Help is shown below the flags of import.
func (loadCmd) Help() string {
	return `A record is {"key":"k","value":"v"}, with "encoding":"base64" for bytes and "content_type" where wanted. A value
that is no string is stored as its JSON. The records stand on lines of their own (NDJSON), in a JSON array, or in a
table with the header key,value (separated by commas, semicolons or tabs). The text is UTF-8 or UTF-16.

The writes are spread over all --url, or over all live members.

The same command finishes an import that was stopped. It passes over the records that earlier runs have finished,
so later writes and deletes stay. All records are imported again with --restart or --existing, after an edit of the
file, and if the bucket is empty, was dropped or has another type.
A write that is sent again carries the same Idempotency-Key, so it is not doubled.

A record that is refused for good is reported with its line number and passed over; then the exit code is 1.`
}

const (
	maxConcurrency = 1024
	maxReported    = 20 // refused records that are reported one by one
)

// summary is the last line of a load.
type summary struct {
	Records   int64   `json:"records"` // finished ones
	Bytes     int64   `json:"bytes"`   // of the values that were written
	Seconds   float64 `json:"seconds"`
	Retried   int64   `json:"retried"`
	Failed    int64   `json:"failed"`
	Acked     int64   `json:"acked"`
	Unchanged int64   `json:"unchanged"`          // the key held the value already, or an earlier run wrote it
	Skipped   int64   `json:"skipped,omitempty"`  // of those: an earlier run wrote it
	Kept      int64   `json:"kept,omitempty"`     // the key holds another value instead
	Siblings  int64   `json:"siblings,omitempty"` // the key holds other values, too
	Expired   int64   `json:"expired,omitempty"`  // left out
	State     string  `json:"state,omitempty"`
}

// existingChoices are the values of --existing.
var existingChoices = map[string]bulk.Existing{"": bulk.NoSiblings, "replace": bulk.Replace, "keep": bulk.Keep, "add": bulk.AddMissing}

// loader is one run of the command.
type loader struct {
	cmd     *loadCmd
	s       *streams
	im      *bulk.Import
	size    int64 // of the input; -1: unknown
	begun   time.Time
	notes   io.Writer // for messages while the progress is shown
	refused int
	retried atomic.Int64
}

// Run imports the file.
func (c *loadCmd) Run(ctx context.Context, s *streams) error {
	if err := c.check(); err != nil {
		return err
	}
	l := &loader{cmd: c, s: s, begun: time.Now(), size: -1, notes: s.err}
	input := s.in
	if c.File != "-" {
		f, err := l.openFile()
		if err != nil {
			return err
		}
		defer f.Close()
		input = f
	}
	cluster, id, err := l.connect(ctx)
	if err != nil {
		return err
	}
	defer cluster.Close()
	if l.im, err = bulk.OpenImport(l.options(input, id)); err != nil {
		return err
	}
	err = l.run(ctx, cluster)
	if printErr := l.report(); err == nil {
		err = printErr
	}
	_, faulty := errors.AsType[bulk.InputError](err)
	switch p := l.im.Progress(); {
	case err != nil && c.State != "" && !faulty:
		return fmt.Errorf("%w; progress is saved in %s, the same command goes on", plain(err), c.State)
	case err != nil:
		return plain(err)
	case p.Conflicts > 0:
		return fmt.Errorf("%d records were refused, %d of them because their keys hold other values; "+
			"give --existing replace, --existing keep, or --existing add for siblings", p.Failed, p.Conflicts)
	case p.Failed > 0 && p.Unread == p.Failed:
		return fmt.Errorf("%d records were refused, because a member is down; start it, and import the file again", p.Failed)
	case p.Failed > 0:
		return fmt.Errorf("%d records were refused; correct them and import the file again", p.Failed)
	}
	return nil
}

func (l *loader) connect(ctx context.Context) (*client.Client, string, error) {
	return spreader{
		nodes: l.cmd.nodes, notes: l.s.err, giveUp: l.cmd.GiveUp, bucket: l.cmd.Bucket,
		connections: 4 * l.cmd.Concurrency, // single requests may stand in for a batch
		options:     client.Options{UserAgent: "dunlin-load", OnRetry: func(error) { l.retried.Add(1) }},
	}.connect(ctx)
}

func (l *loader) position() position {
	p := l.im.Progress()
	rate := float64(p.Acked) / max(time.Since(l.begun).Seconds(), 1e-3)
	return position{p.Done, l.size, fmt.Sprintf("%d acknowledged, %.0f/s, %d retried, %d failed", p.Acked, rate, l.retried.Load(), p.Failed)}
}

// openFile opens the input. A pipe is read like stdin: its size is unknown, and it has no state file by default.
func (l *loader) openFile() (*os.File, error) {
	info, err := os.Stat(l.cmd.File)
	switch {
	case err != nil:
		if first, statErr := os.Stat(l.cmd.Bucket); statErr == nil && first.Mode().IsRegular() {
			return nil, fmt.Errorf("%w; the bucket comes first: dunlin import BUCKET FILE", err)
		}
		return nil, err
	case info.IsDir():
		return nil, fmt.Errorf("%s is a directory; name a file in it", l.cmd.File)
	case info.Mode().IsRegular():
		l.size, l.cmd.State = info.Size(), cmp.Or(l.cmd.State, l.cmd.File+".dunlin-load")
	}
	return os.Open(l.cmd.File)
}

func (l *loader) options(input io.Reader, cluster string) bulk.ImportOptions {
	c := l.cmd
	return bulk.ImportOptions{
		Source: bulk.Source{
			Name: c.File, KeyField: c.KeyField, ValueField: c.ValueField, Raw: c.Raw, Charset: c.Charset,
			Records: c.Records, KeyEncoding: c.KeyEncoding, Encoding: c.Encoding,
		},
		Input: input, Cluster: cluster, Bucket: c.Bucket, State: c.State, Restart: c.Restart, Acked: c.Acked,
		Writer: bulk.WriterOptions{
			Existing: existingChoices[c.Existing], W: c.W, DW: c.DW, Timeout: c.Timeout, GiveUp: c.GiveUp, Concurrency: c.Concurrency,
			OnRetry: func(error) { l.retried.Add(1) },
		},
		Note: func(text string) { fmt.Fprintln(l.notes, "note: "+text) },
		Refused: func(at string, err error) {
			if l.refused++; l.refused < maxReported {
				fmt.Fprintf(l.notes, "%s: %s\n", at, oneLine(err.Error()))
			} else if l.refused == maxReported {
				fmt.Fprintf(l.notes, "%s: %s (further ones are only counted)\n", at, oneLine(err.Error()))
			}
			if record, ok := errors.AsType[bulk.RecordError](err); ok && l.refused <= maxReported {
				fmt.Fprintf(l.notes, "  the key of %s is %s\n", at, listed(record.Key))
			}
		},
	}
}

// run writes the records, and shows the progress.
func (l *loader) run(ctx context.Context, cluster *client.Client) error {
	if l.im.Resumes() {
		fmt.Fprintln(l.s.err, "going on with an import that was stopped")
	}
	notes, end := showProgress(l.s.err, l.position)
	defer end()
	l.notes = notes
	defer context.AfterFunc(ctx, func() { fmt.Fprintln(l.notes, "interrupted, waiting for writes under way") })()
	return l.im.Run(ctx, cluster)
}

func (c *loadCmd) check() (err error) {
	switch {
	case c.Bucket == "" && c.File != "":
		c.Bucket = c.First
	case c.Bucket != "" && c.File == "":
		c.File = c.First
	default:
		return errors.New("name one bucket and one file: dunlin import BUCKET FILE, or FILE --bucket BUCKET")
	}
	if c.GiveUp <= 0 {
		return fmt.Errorf("--give-up: %s is out of range; use a duration such as 2m", c.GiveUp)
	}
	if c.Concurrency < 1 || c.Concurrency > maxConcurrency {
		return fmt.Errorf("--concurrency: %d is out of range; use 1..%d", c.Concurrency, maxConcurrency)
	}
	if c.Raw && c.ValueField != "" {
		return errors.New("--raw and --value-field exclude each other; give one of them")
	}
	c.Raw = c.Raw || c.KeyField != "" && c.ValueField == ""
	if c.Raw && c.Encoding != "" {
		return errors.New("--encoding is for a value in a field of its own; name that field with --value-field")
	}
	for flag, given := range map[string]string{"--key-encoding": c.KeyEncoding, "--encoding": c.Encoding} {
		if given != "" && given != "base64" {
			return fmt.Errorf("%s: %q is unknown; use base64. --charset names the encoding of the file", flag, given)
		}
	}
	if _, ok := existingChoices[c.Existing]; !ok {
		return fmt.Errorf("--existing: %q is unknown; use replace, keep or add", c.Existing)
	}
	c.KeyField, c.ValueField = cmp.Or(c.KeyField, "key"), cmp.Or(c.ValueField, "value")
	if c.File != "-" {
		c.File, err = filepath.Abs(c.File)
	}
	return err
}

// report prints the summary.
func (l *loader) report() error {
	p := l.im.Progress()
	sum := summary{
		Records: p.Records, Bytes: p.Bytes, Seconds: time.Since(l.begun).Seconds(), Retried: l.retried.Load(), Skipped: p.Skipped,
		Failed: p.Failed, Acked: p.Acked, Unchanged: p.Unchanged, Kept: p.Kept, Siblings: p.Siblings, Expired: p.Expired, State: l.cmd.State,
	}
	if p.Skipped > 0 {
		fmt.Fprintf(l.s.err, "note: an earlier run has imported %s, and this run left those keys alone; --restart imports all again\n",
			counted(p.Skipped, "record"))
	}
	if p.NoTTL > 0 {
		fmt.Fprintf(l.s.err, "note: %s with an empty \"expires\" will never expire; only a record without that field gets the bucket's ttl\n",
			counted(p.NoTTL, "record"))
	}
	if p.Siblings > 0 {
		advice := "; --existing replace removes the values that the file lacks"
		if l.cmd.Existing == "replace" {
			advice = ""
		}
		fmt.Fprintf(l.s.err, "note: %d records share their key with other values (siblings), such as key %s%s\n",
			p.Siblings, listed(p.SiblingKey), advice)
	}
	if l.cmd.JSON {
		return json.NewEncoder(l.s.out).Encode(sum)
	}
	there := ""
	if sum.Unchanged > 0 {
		there = fmt.Sprintf(", %d were there already", sum.Unchanged)
	}
	if sum.Kept > 0 {
		there += fmt.Sprintf(", %d keys kept another value", sum.Kept)
	}
	if sum.Expired > 0 {
		there += fmt.Sprintf(", %d had expired", sum.Expired)
	}
	_, err := fmt.Fprintf(l.s.out, "%d records acknowledged, %s of values in %.1fs (%.0f/s), %d retried, %d failed%s\n",
		sum.Acked, humanBytes(sum.Bytes), sum.Seconds, float64(sum.Acked)/max(sum.Seconds, 1e-3), sum.Retried, sum.Failed, there)
	return err
}

func humanBytes(n int64) string {
	if n < 1<<10 {
		return fmt.Sprintf("%d B", n)
	}
	return size(n)
}
