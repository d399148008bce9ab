package client

import (
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"
)

// Read are the parameters of a read. The zero value leaves all to the bucket.
// Numbers of replicas are text: a number, one, local, quorum or all, and for
// writes also each. With several regions, local is a majority in the region of
// the node that is asked, and each is a majority in every region.
type Read struct {
	R       string        // replicas to hear from
	PR      string        // of those, how many must be primaries
	Strict  bool          // no fallback may stand in (sloppy=false)
	Sloppy  bool          // fallbacks may stand in, even if the bucket has sloppy=false; Strict wins
	Timeout time.Duration // the node's time limit; 0: its default
	Trace   bool          // ask for the time line, Object.Trace
	Strong  bool          // fail with 409 unless the bucket is strong
	NoType  bool          // as in Write; the Object then has a Context

	// MaxStaleness has the node choose R: the lowest with which 99 of 100 reads see all writes that were answered longer ago.
	MaxStaleness time.Duration

	IfMatch     string // an ETag
	IfNoneMatch string // an ETag

	// Wait makes the node hold the answer back, for at most 5 minutes, while the key is what IfNoneMatch names; * names any value.
	// Without IfNoneMatch, the node waits while the key has no value. When the time is over, the error is as without Wait.
	Wait time.Duration
}

// Write are the parameters of a write. The zero value leaves all to the bucket.
type Write struct {
	Context     string        // of the Object that this write replaces; empty: of none
	ContentType string        // of the value; empty: application/octet-stream
	W           string        // acks to wait for
	R           string        // replicas to hear in the read that precedes a delete, a replacement, a condition or a change
	DW          string        // of those, how many must be on disk
	PW          string        // of those, how many must be primaries
	Strict      bool          // no fallback may stand in (sloppy=false)
	Sloppy      bool          // as in Read
	Timeout     time.Duration // the node's time limit; 0: its default
	TTL         time.Duration // the value expires after this; 0: the bucket's rule
	NoTTL       bool          // without a TTL, the value never expires, even if the bucket has a ttl
	KeepTTL     bool          // a key that has an expiry keeps it, and TTL applies to any other; in Update, or typed and strong buckets
	Trace       bool          // ask for the time line, Written.Trace
	ReturnBody  bool          // ask for the object after the write, Written.Object
	Replace     bool          // of Put: replace what the node sees, without a Context

	// NoType and Oversize are for a Put that restores what a key once held. NoType ignores the bucket's type, and stores a plain
	// value. Oversize raises the limits that concurrent writes can pass together. Both need the right admin to the bucket.
	NoType, Oversize bool

	ContentEncoding string // of the value, such as gzip; empty: none. Nothing is encoded or decoded by this package.

	IfMatch     string // an ETag; atomic only in a strong bucket
	IfNoneMatch string // an ETag or *; atomic only in a strong bucket

	Strong   bool   // fail with 409 unless the bucket is strong
	Min, Max *int64 // of Add in a strong bucket: bounds of the result, beyond which the error matches ErrPrecondition; nil: none
	// Since marks a call that repeats an earlier one, whose outcome is unknown, with the same IdempotencyKey. It is an ETag that the
	// key had before the earlier call, or "0". The client's own retries need none.
	Since string

	// IdempotencyKey names this write, so that the same one sent again has no
	// second effect while the key remembers it. Empty: the client makes one for
	// each call. While an lww key has too few primaries, only a key that begins
	// with one of NewIdempotencyKey can write it.
	IdempotencyKey string

	// KeepEncoding makes Update store its result with the ContentEncoding of the first value that it has read, unless this Write
	// names one. The merge must return encoded bytes. Other writes refuse KeepEncoding.
	KeepEncoding bool
}

// read returns the parameters of a read that prepares this write.
func (o Write) read() Read {
	return Read{R: o.R, Strict: o.Strict, Sloppy: o.Sloppy, Strong: o.Strong, NoType: o.NoType, Timeout: o.Timeout}
}

// check refuses what would be left out of the request, and so mean something
// else: a TTL below 0 is one that is over, not none.
func (o Write) check() error {
	if o.TTL < 0 {
		return badParameter("ttl", fmt.Sprintf("TTL is %s: the value would have expired already", o.TTL))
	}
	if o.KeepEncoding {
		return badParameter("KeepEncoding", "only Update takes KeepEncoding")
	}
	return checkTimeout(o.Timeout)
}

func checkTimeout(d time.Duration) error {
	if d < 0 {
		return badParameter("timeout", fmt.Sprintf("Timeout is %s: the time is over already", d))
	}
	return nil
}

// badParameter is what a node would answer.
func badParameter(name, detail string) error {
	return &Problem{
		Type: "urn:dunlin:problem:parameter", Title: "Bad Request", Status: http.StatusBadRequest,
		Detail: detail, Parameter: name, Outcome: OutcomeNone,
	}
}

func (o Read) query() url.Values {
	q := consistency(o.Strong)
	set(q, "r", o.R)
	set(q, "pr", o.PR)
	if o.MaxStaleness != 0 {
		set(q, "max_staleness", o.MaxStaleness.String())
	}
	if o.NoType {
		set(q, "type", "none")
	}
	if o.Wait != 0 {
		set(q, "wait", o.Wait.String())
	}
	setSloppy(q, o.Strict, o.Sloppy)
	common(q, o.Timeout, o.Trace)
	return q
}

func (o Read) header() http.Header {
	h := http.Header{}
	put(h, "If-Match", o.IfMatch)
	put(h, "If-None-Match", o.IfNoneMatch)
	return h
}

func (o Write) query() url.Values {
	q := consistency(o.Strong)
	set(q, "since", o.Since)
	if o.Min != nil {
		set(q, "min", strconv.FormatInt(*o.Min, 10))
	}
	if o.Max != nil {
		set(q, "max", strconv.FormatInt(*o.Max, 10))
	}
	set(q, "w", o.W)
	set(q, "r", o.R)
	set(q, "dw", o.DW)
	set(q, "pw", o.PW)
	if o.TTL > 0 {
		set(q, "ttl", o.TTL.String())
	} else if o.NoTTL {
		set(q, "ttl", "none")
	}
	if o.KeepTTL {
		set(q, "keepttl", "true")
	}
	if o.Replace {
		set(q, "replace", "true")
	}
	if o.NoType {
		set(q, "type", "none")
	}
	if o.Oversize {
		set(q, "oversize", "true")
	}
	if o.ReturnBody {
		set(q, "returnbody", "true")
	}
	setSloppy(q, o.Strict, o.Sloppy)
	common(q, o.Timeout, o.Trace)
	return q
}

func (o Write) header() http.Header {
	h := http.Header{}
	put(h, "Dunlin-Context", o.Context)
	put(h, "If-Match", o.IfMatch)
	put(h, "If-None-Match", o.IfNoneMatch)
	if o.IdempotencyKey == "" {
		o.IdempotencyKey = NewIdempotencyKey()
	}
	put(h, headerIdempotency, o.IdempotencyKey)
	return h
}

// consistency returns a new query, which demands a strong bucket if strong is set.
func consistency(strong bool) url.Values {
	if strong {
		return url.Values{"consistency": {"strong"}}
	}
	return url.Values{}
}

// setSloppy overrides the bucket's property, if the caller has asked for that.
func setSloppy(q url.Values, strict, sloppy bool) {
	if strict || sloppy {
		set(q, "sloppy", strconv.FormatBool(!strict))
	}
}

func common(q url.Values, timeout time.Duration, trace bool) {
	if timeout > 0 {
		set(q, "timeout", timeout.String())
	}
	if trace {
		set(q, "trace", strconv.Itoa(1))
	}
}

func set(q url.Values, name, value string) {
	if value != "" {
		q.Set(name, value)
	}
}

func put(h http.Header, name, value string) {
	if value != "" {
		h.Set(name, value)
	}
}
