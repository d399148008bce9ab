package main

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/config"
)

type kvCmd struct {
	Get kvGet `cmd:"" help:"Print the value of a key."`
	Put kvPut `cmd:"" help:"Store a value under a key, replacing what is there."`
	Rm  kvRm  `cmd:"" help:"Delete a key."`
	Ls  kvLs  `cmd:"" help:"List the keys of a bucket, or the buckets."`

	RmRange kvRmRange `cmd:"" help:"Delete the keys that ls shows for a prefix and bounds."`

	Watch kvWatch `cmd:"" help:"Print the value of a key whenever it changes."`

	Add       kvAdd       `cmd:"" help:"Add to a counter, or to a number in a strong bucket."`
	ChangeSet kvChangeSet `cmd:"" help:"Add and remove elements of a set."`
	Patch     kvPatch     `cmd:"" help:"Change fields of a JSON document."`
}

// exitSiblings is the exit code of a read that found several values, so that a
// script does not take the listing for a value.
const exitSiblings = 3

// slack is what a command waits beyond the time limit it gives to the node.
const slack = 8 * time.Second

// target is a key on the command line and what all operations on it share.
type target struct {
	nodes   `embed:""`
	Bucket  string        `arg:"" help:"Bucket: A-Z a-z 0-9 . _ -"`
	Key     string        `arg:"" help:"Key, any text."`
	Timeout time.Duration `default:"5s" placeholder:"DURATION" help:"Time limit of the request, at most 60s."`
	Strict  bool          `xor:"sloppy" help:"Ask only the key's own replicas, no stand-ins (sloppy=false)."`
	Sloppy  bool          `xor:"sloppy" help:"Allow stand-ins, even if the bucket has sloppy=false."`
	Trace   bool          `help:"Print the request's time line as JSON to stderr."`
	Session string        `placeholder:"FILE" help:"Keep in this file what commands with the same file have seen: a read then shows it, whichever node answers."`
}

// open connects and returns the bucket with a context bound by the time limit. done keeps the session.
func (t target) open(ctx context.Context) (b *client.Bucket, bound context.Context, done func(), err error) {
	return t.openWith(ctx, client.Options{})
}

// openWith is open with options for the client.
func (t target) openWith(ctx context.Context, opt client.Options) (b *client.Bucket, bound context.Context, done func(), err error) {
	var kept *sessionFile
	if t.Session != "" {
		if kept, err = openSession(ctx, t.Session); err != nil {
			return nil, nil, nil, err
		}
		opt.Session = kept.Session
	}
	ctx, cancel := context.WithTimeout(ctx, t.Timeout+slack)
	done = func() {
		cancel()
		if kept == nil {
			return
		}
		if err := kept.keep(); err != nil {
			fmt.Fprintln(os.Stderr, "dunlin: --session:", err)
		}
	}
	c, err := t.connect(ctx, opt)
	if err != nil {
		done()
		return nil, nil, nil, err
	}
	return c.Bucket(t.Bucket), ctx, done, nil
}

type kvGet struct {
	target       `embed:""`
	R            string        `name:"r" placeholder:"1..N|one|local|quorum|all" help:"Replicas to hear from."`
	PR           string        `name:"pr" placeholder:"0..N|one|local|quorum|all" help:"Of those, how many must be primaries."`
	MaxStaleness time.Duration `placeholder:"DURATION" help:"Have the node choose --r: the lowest with which 99 of 100 reads see all writes that were answered longer ago."`
	Raw          bool          `help:"Write the value as it is, binary to a terminal, too."`
	Sibling      int           `placeholder:"NUMBER" help:"Of several concurrent values print only this one, from 1."`
	Output       string        `enum:"value,json" default:"value" short:"o" placeholder:"value|json" help:"How to print."`
}

// Help is shown below the flags of get.
func (kvGet) Help() string {
	return `Exit code 1: absent, deleted or failed. 3: several concurrent values (siblings), all of which are printed.`
}

// Run reads and prints one key.
func (c *kvGet) Run(ctx context.Context, s *streams) error {
	b, ctx, cancel, err := c.open(ctx)
	if err != nil {
		return err
	}
	defer cancel()
	o, err := b.Get(ctx, c.Key, client.Read{
		R: c.R, PR: c.PR, MaxStaleness: c.MaxStaleness, Strict: c.Strict, Sloppy: c.Sloppy, Timeout: c.Timeout, Trace: c.Trace,
	})
	if o != nil {
		trace(s.err, o.Trace)
	}
	if err != nil {
		return c.named(err)
	}
	if o.Degraded {
		fmt.Fprintln(s.err, "dunlin: too few replicas answered: this may not be the latest value")
	}
	if c.Output == "json" {
		return printJSON(s.out, o)
	}
	if c.Sibling != 0 {
		if c.Sibling < 1 || c.Sibling > len(o.Siblings) {
			return fmt.Errorf("--sibling: %d is out of range; %s/%s has %d", c.Sibling, c.Bucket, c.Key, len(o.Siblings))
		}
		return c.print(s.out, o.Siblings[c.Sibling-1])
	}
	if len(o.Siblings) == 1 && !o.Siblings[0].Deleted {
		return c.print(s.out, o.Siblings[0])
	}
	return c.printSiblings(s.out, o)
}

// named says which key a failure is about.
func (t target) named(err error) error {
	return fmt.Errorf("%s/%s: %w", t.Bucket, t.Key, plain(err))
}

// print writes a value. A terminal gets a line end, and no binary.
func (c *kvGet) print(w io.Writer, v client.Sibling) error {
	if _, terminal := columns(w); c.Raw || !terminal {
		_, err := w.Write(v.Value)
		return err
	}
	_, err := fmt.Fprintln(w, readable(v))
	return err
}

// printSiblings shows all values and how to make them one.
func (c *kvGet) printSiblings(w io.Writer, o *client.Object) error {
	fmt.Fprintf(w, "%d concurrent values (siblings) of %s/%s:\n", len(o.Siblings), c.Bucket, c.Key)
	for i, v := range o.Siblings {
		text := readable(v)
		if v.Deleted {
			text = "(deleted)"
		}
		fmt.Fprintf(w, "%d: %s%s\n", i+1, text, when(v.Modified))
	}
	fmt.Fprintf(w, "One value for all of them: dunlin kv put %s VALUE\n", c.arguments())
	return &exitCode{code: exitSiblings}
}

func when(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return "    written " + t.UTC().Format(time.RFC3339)
}

// readable is a value as text, or what it is when it is binary.
func readable(v client.Sibling) string {
	if isText(v.Value) {
		return string(v.Value)
	}
	return fmt.Sprintf("(binary, %d bytes, %s; --raw or a redirect writes it)", len(v.Value), dash(v.ContentType))
}

func isText(b []byte) bool {
	if !utf8.Valid(b) {
		return false
	}
	return !strings.ContainsFunc(string(b), func(r rune) bool {
		return unicode.IsControl(r) && !strings.ContainsRune("\n\r\t", r)
	})
}

// arguments returns bucket and key as a command line needs them.
func (t target) arguments() string {
	words := quoteArg(t.Bucket) + " " + quoteArg(t.Key)
	if strings.HasPrefix(t.Bucket, "-") || strings.HasPrefix(t.Key, "-") {
		return "-- " + words
	}
	return words
}

// quoteArg is s as one word of a shell.
func quoteArg(s string) string { return config.ShellWord(s) }

// printJSON writes an object in the form of the HTTP interface.
func printJSON(w io.Writer, o *client.Object) error {
	return json.NewEncoder(w).Encode(struct {
		versionJSON
		Siblings []siblingJSON `json:"siblings"`
	}{versionJSON{o.Context, o.ETag, o.Fence, o.Node, o.Acks}, siblingsJSON(o.Siblings)})
}

// versionJSON is what the JSON of a read and of a write share.
type versionJSON struct {
	Context string `json:"context"`
	ETag    string `json:"etag,omitempty"`
	Fence   uint64 `json:"fence,omitempty"`
	Node    string `json:"node,omitempty"`
	Acks    string `json:"acks,omitempty"`
}

type siblingJSON struct {
	Dot         string `json:"dot,omitempty"`
	ContentType string `json:"content_type,omitempty"`
	Value       string `json:"value"`
	Encoding    string `json:"encoding"`
	Modified    string `json:"modified,omitempty"`
	Deleted     bool   `json:"deleted,omitempty"`

	ContentEncoding string `json:"content_encoding,omitempty"`
	Expires         string `json:"expires,omitempty"`
}

func siblingsJSON(list []client.Sibling) []siblingJSON {
	out := make([]siblingJSON, len(list))
	for i, v := range list {
		text, encoding := encode(v.Value)
		out[i] = siblingJSON{
			Dot: v.Dot, ContentType: v.ContentType, Value: text, Encoding: encoding, Deleted: v.Deleted,
			ContentEncoding: v.ContentEncoding, Modified: instant(v.Modified), Expires: instant(v.Expires),
		}
	}
	return out
}

// aboutDashes says how to give a key, a value or a lock's command that looks like a flag. A long
// flag that resembles another one is a slip.
func aboutDashes(args []string, err error) error {
	text, _, resembles := strings.Cut(err.Error(), ", did you mean")
	switch {
	case !strings.HasPrefix(text, "unknown flag") || resembles && strings.HasPrefix(text, "unknown flag --"):
	case args[0] == "kv":
		return fmt.Errorf(`%s; a key or value that begins with a dash stands at the end, after "--": dunlin kv put demo temp -- -5`, text)
	case args[0] == "lock":
		return fmt.Errorf(`%s; the command stands at the end, after "--": dunlin lock locks job -- ls -l`, text)
	}
	return err
}

// instant is a time as JSON shows it; "" for none.
func instant(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format(time.RFC3339Nano)
}

func encode(b []byte) (text, encoding string) {
	if utf8.Valid(b) {
		return string(b), "utf-8"
	}
	return base64.StdEncoding.EncodeToString(b), "base64"
}

func trace(w io.Writer, line []byte) {
	if len(line) > 0 {
		fmt.Fprintf(w, "%s\n", line)
	}
}

// listed is a key as one line: quoted where it would not be one, or could be
// taken for a quoted one.
func listed(key string) string {
	if isText([]byte(key)) && !strings.ContainsAny(key, "\n\r\t") && !strings.HasPrefix(key, `"`) {
		return key
	}
	return strconv.Quote(key)
}
