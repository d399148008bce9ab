package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"time"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/config"
)

// maxValueRead bounds a value read from a file or stdin, in bytes; the cluster
// has its own, smaller limit.
const maxValueRead = 64 << 20

// acking are the flags that say which replicas a write waits for.
type acking struct {
	W  string `name:"w" placeholder:"1..N|one|local|each|quorum|all" help:"Replicas to wait for."`
	DW string `name:"dw" placeholder:"0..W|one|local|each|quorum|all" help:"Replicas that must have it on disk."`
	PW string `name:"pw" placeholder:"0..N|one|local|each|quorum|all" help:"Of those, how many must be primaries."`
}

func (o acking) options(t target) client.Write {
	return client.Write{W: o.W, DW: o.DW, PW: o.PW, Strict: t.Strict, Sloppy: t.Sloppy, Timeout: t.Timeout, Trace: t.Trace}
}

// writing are the flags that put and rm share.
type writing struct {
	acking     `embed:""`
	conditions `embed:""`
	Context    *string `placeholder:"TOKEN" help:"Replace exactly what was read with this context."`
	ID         string  `name:"idempotency-key" placeholder:"TEXT" help:"Name of this write: sent again within an hour, and before 64 later writes of the key, it has no second effect. In an lww bucket, a UUID of version 7 needs fewer replicas than another name."`
}

func (o writing) options(t target) (client.Write, error) {
	opt := o.acking.options(t)
	opt.IdempotencyKey = o.ID
	if o.Context != nil {
		opt.Context = *o.Context
	}
	err := o.apply(&opt)
	return opt, err
}

// lifetime checks the flag --ttl. It returns 0 if the flag was not given.
func lifetime(ttl *time.Duration) (time.Duration, error) {
	if ttl == nil {
		return 0, nil
	}
	if *ttl <= 0 {
		return 0, fmt.Errorf("--ttl: %s is over already; without --ttl a value lives as long as the bucket says", *ttl)
	}
	return *ttl, nil
}

type kvPut struct {
	target      `embed:""`
	Value       *string `arg:"" optional:"" help:"The value, or - for stdin."`
	File        string  `type:"path" placeholder:"FILE" help:"Take the value from this file."`
	writing     `embed:""`
	IfAbsent    bool           `help:"Only if the key has no value."`
	R           string         `name:"r" placeholder:"1..N|one|local|quorum|all" help:"Replicas to hear from in the read before the write."`
	Blind       bool           `help:"Do not read first: what is there stays beside the new value (siblings), unless the bucket says otherwise."`
	TTL         *time.Duration `name:"ttl" placeholder:"DURATION" help:"The value expires after this, e.g. 30s, 24h."`
	KeepTTL     bool           `name:"keep-ttl" help:"In a typed or strong bucket: keep the key's expiry, if it has one."`
	Replace     bool           `help:"Replace what the node sees, in one request instead of two. Needs nodes that know replace=true."`
	ContentType string         `placeholder:"TYPE" help:"Content type of the value. Without it text/plain or application/octet-stream."`
	Output      string         `enum:"text,json" default:"text" short:"o" placeholder:"text|json" help:"How to print the result. JSON has the new ETag."`
}

// Help is shown below the flags of put.
func (kvPut) Help() string {
	return `The key is read first and its context sent with the write, so that the write replaces what is there,
several concurrent values, too. A value that another client writes meanwhile is not lost: both stay.
If too few replicas answer the read, the value is stored with a warning, and may get a sibling later.
With --strict, a condition, or --r without --replace, a failed read fails the command.` + conditionHelp
}

// writeOptions checks the flags, and returns the options for writing value.
func (c *kvPut) writeOptions(value []byte) (client.Write, error) {
	opt, err := c.options(c.target)
	if err != nil {
		return opt, err
	}
	switch {
	case c.Replace && (c.Blind || opt.Context != ""):
		return opt, errors.New("--replace excludes --blind and --context; give one of them")
	case c.IfMatch != nil && c.IfAbsent:
		return opt, errors.New("--if-match needs a value and --if-absent needs none; give one of them")
	case c.IfMatch != nil && (c.Blind || c.R != ""):
		return opt, errors.New("--if-match excludes --blind and --r: the node reads the key, with the bucket's r")
	}
	opt.ContentType, opt.Replace, opt.KeepTTL = c.ContentType, c.Replace, c.KeepTTL
	if opt.ContentType == "" && isText(value) {
		opt.ContentType = "text/plain; charset=utf-8"
	}
	if c.IfAbsent {
		opt.IfNoneMatch = "*"
	}
	opt.TTL, err = lifetime(c.TTL)
	return opt, err
}

// Run reads the key unless told not to, and writes it.
func (c *kvPut) Run(ctx context.Context, s *streams) error {
	value, err := givenValue(c.Value, c.File, s.in)
	if err != nil {
		return err
	}
	opt, err := c.writeOptions(value)
	if err != nil {
		return err
	}
	endRead := func() {}
	b, ctx, cancel, err := c.openWith(ctx, client.Options{OnRetry: func(err error) {
		if c.writesDespite(err) { // further reads would use up the write's time
			endRead()
		}
	}})
	if err != nil {
		return err
	}
	defer cancel()
	replaced, degraded := 0, false
	// An ETag or a context names what the write replaces. An empty context names nothing.
	named := c.Context != nil || opt.IfMatch != "" && opt.IfMatch != "*"
	if !c.Blind && !c.Replace && !named {
		reading, stop := context.WithCancel(ctx)
		defer stop()
		endRead = stop
		switch o, err := b.Get(reading, c.Key, client.Read{R: c.R, Strict: c.Strict, Sloppy: c.Sloppy, Timeout: c.Timeout}); {
		case c.writesDespite(err):
			opt.Replace = true // the node replaces what it can read, or refuses if the bucket needs the whole read
		case err != nil && !errors.Is(err, client.ErrNotFound):
			return c.readFailed(err)
		case o != nil:
			opt.Context, replaced, degraded = o.Context, len(o.Siblings), o.Degraded
		}
	}
	w, err := c.send(ctx, opt, func(ctx context.Context) (*client.Written, error) { return b.Put(ctx, c.Key, value, opt) })
	if err != nil {
		return err
	}
	w.Degraded = w.Degraded || degraded
	remark(s.err, w)
	if c.Output == "json" {
		return json.NewEncoder(s.out).Encode(versionJSON{w.Context, w.ETag, w.Fence, w.Node, w.Acks})
	}
	fmt.Fprintf(s.out, "stored %s/%s (%s%s)\n", c.Bucket, c.Key, counted(len(value), "byte"), by(w))
	if replaced > 1 {
		fmt.Fprintf(s.out, "it replaced %d concurrent values\n", replaced)
	}
	if w.Siblings > 1 {
		fmt.Fprintf(s.out, "the key now has %d concurrent values (siblings); dunlin kv get %s shows them\n", w.Siblings, c.arguments())
	}
	return nil
}

// writesDespite reports whether the read has failed for lack of replicas, and no flag insists on that read.
func (c *kvPut) writesDespite(err error) bool {
	return lacksReplicas(err) && !c.Strict && !c.Strong && c.R == "" && c.IfMatch == nil && !c.IfAbsent
}

// lacksReplicas reports whether a node says that too few replicas of a key are alive, or have answered in time.
func lacksReplicas(err error) bool {
	p, ok := errors.AsType[*client.Problem](err)
	return ok && (p.Type == "urn:dunlin:problem:quorum-unavailable" || p.Type == "urn:dunlin:problem:quorum-timeout")
}

// readFailed explains a failure of the read before the write. It offers --blind only if the write alone may succeed.
func (c *kvPut) readFailed(err error) error {
	advice := ""
	if p, ok := errors.AsType[*client.Problem](err); ok && p.Status >= http.StatusInternalServerError && c.IfMatch == nil && !c.IfAbsent {
		advice = " (--blind writes without reading)"
	}
	return fmt.Errorf("%w; this was the read before the write, nothing was written%s", c.named(err), advice)
}

// remark prints a write's trace, and warns if the write may have done less than it was asked to.
func remark(stderr io.Writer, w *client.Written) {
	trace(stderr, w.Trace)
	if w.Degraded {
		fmt.Fprintln(stderr, "dunlin: too few replicas answered: the change is stored, but a value or expiry that only the others hold "+
			"may outlast it; check the key when the nodes are back")
	}
}

// by says who took a write.
func by(w *client.Written) string {
	text := ""
	if w.Acks != "" {
		text += ", acks " + w.Acks
	}
	if w.Node != "" {
		text += ", by " + w.Node
	}
	return text
}

// givenValue returns the value that an argument or the flag --file gives.
func givenValue(arg *string, file string, stdin io.Reader) ([]byte, error) {
	switch {
	case file != "" && arg != nil:
		return nil, errors.New("both a VALUE and --file are given; give one")
	case file != "":
		f, err := os.Open(file)
		if err != nil {
			return nil, fmt.Errorf("--file: %w", err)
		}
		defer f.Close()
		return readValue(f)
	case arg == nil:
		return nil, errors.New("no value is given; give a VALUE, - for stdin, or --file")
	case *arg == "-":
		return readValue(stdin)
	}
	return []byte(*arg), nil
}

func readValue(r io.Reader) ([]byte, error) {
	b, err := io.ReadAll(io.LimitReader(r, maxValueRead+1))
	if err != nil {
		return nil, fmt.Errorf("reading the value: %w", err)
	}
	if len(b) > maxValueRead {
		return nil, fmt.Errorf("the value is larger than %d bytes; nodes take %s unless their --max-value allows more, up to %s", maxValueRead, config.Default().MaxValue, config.MaxMaxValue)
	}
	return b, nil
}

type kvRm struct {
	target  `embed:""`
	writing `embed:""`

	R        string `name:"r" placeholder:"1..N|one|local|quorum|all" help:"Replicas to hear before the delete."`
	IfAbsent bool   `hidden:"" help:"Refused, with the reason."`
}

// Help is shown below the flags of rm.
func (kvRm) Help() string {
	return `Deletes what the answering node sees, or with --context exactly what was read. Deleting an absent key succeeds.` + conditionHelp
}

// Run deletes one key.
func (c *kvRm) Run(ctx context.Context, s *streams) error {
	opt, err := c.options(c.target)
	switch {
	case err != nil:
		return err
	case c.IfAbsent:
		return errors.New("rm takes no --if-absent, since an absent key has nothing to delete; --if-match '*' deletes only if there is a value")
	case c.Context != nil && opt.Context == "":
		return errors.New("--context is empty, so nothing was deleted; give the context that dunlin kv get -o json shows, or leave the flag out")
	}
	b, ctx, cancel, err := c.open(ctx)
	if err != nil {
		return err
	}
	defer cancel()
	opt.R = c.R
	w, err := c.send(ctx, opt, func(ctx context.Context) (*client.Written, error) { return b.Delete(ctx, c.Key, opt) })
	if err != nil {
		return err
	}
	remark(s.err, w)
	_, err = fmt.Fprintf(s.out, "deleted %s/%s%s\n", c.Bucket, c.Key, by(w))
	return err
}
