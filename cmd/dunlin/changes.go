package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/dunlindb/dunlin/client"
)

type changesCmd struct {
	nodes      `embed:""`
	Bucket     string        `arg:"" help:"Bucket with the property changes."`
	Prefix     string        `placeholder:"TEXT" help:"Only keys that begin with this."`
	CursorFile string        `placeholder:"FILE" help:"Go on from the cursor in this file, and update it after each page is printed."`
	Now        bool          `help:"Skip the keys that exist already, unless there is a cursor to go on from."`
	Once       bool          `help:"End when the changes from before the start are printed."`
	NoValues   bool          `help:"Leave out the values."`
	Timeout    time.Duration `default:"30s" placeholder:"DURATION" help:"Time limit for each page of changes, at most 60s."`
}

// Help is shown below the flags of changes.
func (changesCmd) Help() string {
	return `A line with "key" is the state of that key: its value, its "siblings", or "deleted". There is no order across keys,
and states may be skipped or repeated.

A line with "reset" says that all keys follow: there was no cursor, or it has ended. Build a new copy then, and drop
the old one at the next line with "caught_up". After a drop of the bucket, no keys come between these two lines.`
}

// Run prints the changes of a bucket until it is interrupted or, with --once, has caught up.
func (c *changesCmd) Run(ctx context.Context, s *streams) error {
	file, err := openCursorFile(c.CursorFile)
	if err != nil {
		return err
	}
	cluster, err := c.connect(ctx, client.Options{})
	if err != nil {
		return err
	}
	defer cluster.Close()
	opt := client.Follow{Prefix: c.Prefix, Cursor: file.cursor, NoValues: c.NoValues, Timeout: c.Timeout}
	if opt.Cursor == "" && c.Now {
		opt.Cursor = client.CursorNow
	}
	var (
		out    = changePrinter{streams: s, noValues: c.NoValues}
		begun  bool
		failed error // the latest error, which ends the command if Changes gives up
	)
	for page, err := range cluster.Bucket(c.Bucket).Changes(ctx, opt) {
		switch {
		case ctx.Err() != nil && c.Once:
			return errors.New("interrupted; the output is incomplete")
		case ctx.Err() != nil:
			return nil
		case err != nil:
			if failed = c.explain(err); !begun || c.Once || isFinal(err) {
				return failed
			}
			fmt.Fprintf(s.err, "dunlin: %v; trying again\n", failed)
			continue
		}
		begun = true
		if err := out.print(page); err != nil {
			return err
		}
		if err := file.keep(page.Cursor, s.out); err != nil {
			return err
		}
		if c.Once && page.CaughtUp && !page.Dropped {
			if opt.Cursor != client.CursorNow { // that page is never complete, because it skips all earlier changes
				warnIncomplete(s.err, page)
			}
			return nil
		}
	}
	return failed
}

// explain names the bucket or the file that an error is about.
func (c *changesCmd) explain(err error) error {
	switch p, ok := errors.AsType[*client.Problem](err); {
	case ok && strings.HasSuffix(p.Type, ":no-feed"):
		return fmt.Errorf("%s: the bucket has no feed, or was dropped; to switch it on, run: dunlin bucket set %[1]s changes=48h", c.Bucket)
	case ok && p.Parameter == "cursor" && c.CursorFile != "":
		return fmt.Errorf("--cursor-file: %s: %w; name another file, or delete this one to begin anew", c.CursorFile, err)
	}
	return fmt.Errorf("%s: %w", c.Bucket, plain(err))
}

// caughtUpFully reports whether the catch-up that ends with this page has missed nothing. A page with More is never Complete,
// because newer changes follow it.
func caughtUpFully(last *client.ChangePage) bool {
	return last.Complete || last.More && len(last.Missing) == 0 && !last.Moving
}

func warnIncomplete(w io.Writer, last *client.ChangePage) {
	if caughtUpFully(last) {
		return
	}
	why := "the members are changing, or are behind with their logs"
	if len(last.Missing) > 0 {
		why = strings.Join(last.Missing, ", ") + " did not answer"
	}
	fmt.Fprintf(w, "dunlin: %s, so recent changes may be missing; a later run prints them\n", why)
}

// changePrinter writes pages of changes as NDJSON.
type changePrinter struct {
	*streams
	noValues bool
	caughtUp bool // that line was printed, and no reset has followed
}

// print writes a page, and returns when stdout has taken all of it.
func (p *changePrinter) print(page *client.ChangePage) error {
	var lines []any
	if page.Reset {
		p.caughtUp = false
		lines = append(lines, struct {
			Reset  bool   `json:"reset"`
			Reason string `json:"reason,omitempty"`
		}{true, page.Reason})
	}
	if page.Reason != "" && !page.Dropped {
		fmt.Fprintf(p.err, "dunlin: all keys are listed again: %s\n", oneLine(page.Reason))
	}
	for _, c := range page.Changes {
		lines = append(lines, p.lineOf(c))
	}
	if page.CaughtUp && !p.caughtUp {
		p.caughtUp = true
		lines = append(lines, struct {
			CaughtUp bool     `json:"caught_up"`
			Complete bool     `json:"complete"`
			Missing  []string `json:"missing,omitempty"`
		}{true, caughtUpFully(page), page.Missing})
	}
	w := bufio.NewWriter(p.out)
	encoder := json.NewEncoder(w)
	for _, line := range lines {
		if err := encoder.Encode(line); err != nil {
			return err
		}
	}
	return w.Flush()
}

// changeLine has the fields of kv ls --values, and those that only a change has.
type changeLine struct {
	Key             string        `json:"key"`
	KeyEncoding     string        `json:"key_encoding,omitempty"`
	Deleted         bool          `json:"deleted,omitempty"`
	Problem         string        `json:"problem,omitempty"`
	Value           *string       `json:"value,omitempty"`
	Encoding        string        `json:"encoding,omitempty"`
	ContentType     string        `json:"content_type,omitempty"`
	ContentEncoding string        `json:"content_encoding,omitempty"`
	Expires         string        `json:"expires,omitempty"`
	Siblings        []siblingLine `json:"siblings,omitempty"`
	Context         string        `json:"context,omitempty"`
	ETag            string        `json:"etag,omitempty"`
	Fence           uint64        `json:"fence,omitempty"`
}

// siblingLine is a siblingJSON whose value can be left out.
type siblingLine struct {
	siblingJSON
	Value    *string `json:"value,omitempty"`
	Encoding string  `json:"encoding,omitempty"`
}

func (p *changePrinter) lineOf(c client.KeyChange) changeLine {
	line := changeLine{
		Deleted: c.Deleted, ContentType: c.ContentType, ContentEncoding: c.ContentEncoding, Expires: instant(c.Expires),
		Context: c.Context, ETag: c.ETag, Fence: c.Fence,
	}
	if line.Key, line.KeyEncoding = encode([]byte(c.Key)); line.KeyEncoding == "utf-8" {
		line.KeyEncoding = ""
	}
	if c.Problem != nil {
		line.Problem = c.Problem.Error()
	}
	if c.Value != nil {
		value, encoding := encode(c.Value)
		line.Value, line.Encoding = &value, encoding
	}
	for _, s := range siblingsJSON(c.Siblings) {
		sibling := siblingLine{siblingJSON: s}
		if !p.noValues {
			sibling.Value, sibling.Encoding = &s.Value, s.Encoding
		}
		line.Siblings = append(line.Siblings, sibling)
	}
	return line
}

// syncOutput makes what was printed durable, if it went to a file.
func syncOutput(w io.Writer) error {
	f, ok := w.(*os.File)
	if !ok {
		return nil
	}
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() {
		return nil
	}
	return f.Sync()
}
