package main

import (
	"context"
	"errors"
	"fmt"
	"net/http/httptrace"
	"strings"
	"sync/atomic"

	"github.com/dunlindb/dunlin/client"
)

// Exit codes of a write with a condition. After any other failure, nothing was written.
const (
	exitConditionFailed = 4
	exitOutcomeUnknown  = 5
)

// conditionHelp ends the help of the commands that take conditions.
const conditionHelp = `

Conditions are atomic only in a strong bucket; elsewhere two clients can both pass. --strong refuses other buckets.

Exit codes with a condition: 4 if it did not hold, 5 if the write may or may not have taken effect, and 1 for other
failures. After 4 and 1, nothing was changed.`

// conditions are the flags that make a write depend on the key's state.
type conditions struct {
	IfMatch *string `placeholder:"ETAG" help:"Only if the key still has this ETag, which kv get -o json shows. * stands for any value."`
	Strong  bool    `help:"Fail unless the bucket is strong."`
}

// apply checks the flags, and adds them to opt.
func (c conditions) apply(opt *client.Write) (err error) {
	opt.Strong = c.Strong
	if c.IfMatch != nil {
		opt.IfMatch, err = parseETag(*c.IfMatch)
	}
	return err
}

// parseETag returns the value of If-Match for an ETag that was copied from a header or from JSON, with or without its quotes.
// It drops the W/ that a compressing proxy adds, since the tag still names the same version.
func parseETag(text string) (string, error) {
	const quotes = `"\`
	tag := strings.TrimSpace(text)
	if tag == "*" {
		return tag, nil
	}
	tag = strings.Trim(strings.TrimPrefix(strings.Trim(tag, quotes), "W/"), quotes)
	if tag == "" {
		return "", errors.New("--if-match is empty, so nothing was changed; give the etag that dunlin kv get -o json shows")
	}
	if strings.ContainsFunc(tag, func(r rune) bool { return r <= ' ' || r > '~' || strings.ContainsRune(quotes+",", r) }) {
		return "", fmt.Errorf("--if-match: %q is not one ETag, so nothing was changed; give the etag that dunlin kv get -o json shows", text)
	}
	return `"` + tag + `"`, nil
}

// send runs a write that has the options opt. If they have a condition, the error carries the exit code for its outcome.
func (t target) send(ctx context.Context, opt client.Write, write func(context.Context) (*client.Written, error)) (*client.Written, error) {
	var connected atomic.Bool
	w, err := write(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}))
	if err == nil {
		return w, nil
	}
	if opt.IfMatch == "" && opt.IfNoneMatch == "" {
		return nil, t.named(err)
	}
	p, answered := errors.AsType[*client.Problem](err)
	switch {
	case answered && p.Outcome == client.OutcomeIndeterminate:
		return nil, &exitCode{exitOutcomeUnknown, t.named(err)}
	case !answered && connected.Load():
		return nil, &exitCode{exitOutcomeUnknown, fmt.Errorf("%w; the write may or may not have taken effect", t.named(err))}
	case errors.Is(err, client.ErrPrecondition):
		return nil, &exitCode{exitConditionFailed, t.named(unmet(opt))}
	}
	return nil, t.named(err)
}

// unmet says which condition of opt did not hold.
func unmet(opt client.Write) error {
	switch opt.IfMatch {
	case "":
		return errors.New("the key has a value (--if-absent), so nothing was changed")
	case "*":
		return errors.New("the key has no value (--if-match), so nothing was changed")
	}
	return fmt.Errorf("the key does not have the ETag %s (--if-match), so nothing was changed; read it again", opt.IfMatch)
}
