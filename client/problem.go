package client

import (
	"encoding/json"
	"errors"
	"fmt"
	"mime"
	"net/http"
	"strconv"
	"strings"
	"time"
)

var (
	// ErrNotFound is matched by the error of a read of a key that is absent
	// or deleted.
	ErrNotFound = errors.New("not found")
	// ErrSiblings is returned by Object.Value where several concurrent values
	// survive.
	ErrSiblings = errors.New("several concurrent values; read them all, merge, and write with the context")
	// ErrPrecondition is matched by the error of a request whose If-Match or
	// If-None-Match failed, or of an Add beyond its bounds.
	ErrPrecondition = errors.New("precondition failed")
	// ErrOutcomeUnknown is matched by the error of a write or change that may
	// have taken effect, or may still do so.
	ErrOutcomeUnknown = errors.New("it may or may not have taken effect")
)

// Outcomes of a failed write.
const (
	OutcomeNone          = "none"          // certainly nothing was stored
	OutcomeIndeterminate = "indeterminate" // some replicas may hold it; it may appear later
)

// Causes of a Problem. Nodes of release 0.4 and older name none.
const (
	CauseNoCredentials = "no-credentials" // 401: the request had no credentials
	CauseNotPrimary    = "not-primary"    // 409 of a repair: the node is no primary of the partition
	CauseNoAnswer      = "no-answer"      // 502: the member that the request names did not answer in time
	CauseDropped       = "dropped"        // 410 of a feed: the bucket was dropped, and has no feed now
)

// Problem is a refusal or failure that a node reported (RFC 9457).
type Problem struct {
	Type   string `json:"type"`
	Title  string `json:"title"`
	Status int    `json:"status"`
	Detail string `json:"detail"`

	Cause     string    `json:"cause,omitempty"`     // tells problems of one Type apart; may be empty
	Parameter string    `json:"parameter,omitempty"` // the parameter at fault
	Required  *int      `json:"required,omitempty"`  // replicas that had to answer
	Acked     *int      `json:"acked,omitempty"`     // replicas that did
	Replicas  []Replica `json:"replicas,omitempty"`  // what each was asked and did
	Retryable bool      `json:"retryable,omitempty"` // the same request may succeed later
	Outcome   string    `json:"outcome,omitempty"`   // of a write: OutcomeNone or OutcomeIndeterminate

	Node       string        `json:"-"` // the coordinator that answered, from Dunlin-Node
	Endpoint   string        `json:"-"` // the base URL that was asked
	RetryAfter time.Duration `json:"-"` // what the node asked to wait; 0: nothing asked
}

// Replica is the part of one node in a failed request.
type Replica struct {
	Node    string `json:"node"`
	Role    string `json:"role"`
	Outcome string `json:"outcome"`
}

// Error is one line: status, title, detail, and who did not answer.
func (p *Problem) Error() string {
	var b strings.Builder
	title := p.Title
	if title == "" {
		title = http.StatusText(p.Status)
	}
	fmt.Fprintf(&b, "%d %s", p.Status, title)
	if p.Parameter != "" && !strings.Contains(p.Detail, p.Parameter) {
		fmt.Fprintf(&b, " (%s)", p.Parameter)
	}
	if p.Detail != "" && p.Detail != title {
		fmt.Fprintf(&b, ": %s", p.Detail)
	}
	if p.Required != nil && p.Acked != nil && !strings.Contains(p.Detail, "acked") {
		fmt.Fprintf(&b, " [%d of %d acks]", *p.Acked, *p.Required)
	}
	for i, r := range p.Replicas {
		sep := ", "
		if i == 0 {
			sep = "; replicas: "
		}
		fmt.Fprintf(&b, "%s%s %s", sep, r.Node, r.Outcome)
	}
	if p.Outcome == OutcomeIndeterminate {
		b.WriteString("; it may or may not have been stored")
	}
	return b.String()
}

// doubt is for a write that some attempt may have stored. A node speaks of its
// own attempt only, and a proxy that fails of none. earlier says that the doubt
// comes from another attempt than the one that p has ended.
func (p *Problem) doubt(earlier bool) {
	if earlier || p.Outcome == "" && p.Status >= 500 {
		p.Outcome = OutcomeIndeterminate
	}
}

// Is makes errors.Is match ErrNotFound and ErrPrecondition by status, ErrQuota by type, and
// ErrOutcomeUnknown by Outcome.
func (p *Problem) Is(target error) bool {
	switch target {
	case ErrNotFound:
		return p.Status == http.StatusNotFound
	case ErrPrecondition:
		return p.Status == http.StatusPreconditionFailed || p.Status == http.StatusNotModified // the latter of a read
	case ErrQuota:
		return p.Type == "urn:dunlin:problem:quota"
	case ErrOutcomeUnknown:
		return p.Outcome == OutcomeIndeterminate
	}
	return false
}

// passing tells whether the same request may succeed at another node or later.
func (p *Problem) passing() bool {
	if p.Type == "urn:dunlin:problem:retry-forgotten" {
		return false
	}
	switch p.Status {
	case http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return true
	}
	return p.Retryable
}

// nodeHealth is the most that a node deserves after a problem that may pass. A busy node is sound.
func (p *Problem) nodeHealth() health {
	if p.Status == http.StatusTooManyRequests || p.Type == "urn:dunlin:problem:overloaded" {
		return good
	}
	return doubted
}

// newProblem makes a Problem of an error answer. An answer that is no problem
// document (a proxy's page, say) keeps its first line as the detail.
func newProblem(a *answer) *Problem {
	p := parseProblem(a.header.Get("Content-Type"), a.body)
	p.Status = a.status
	p.Endpoint = a.endpoint
	p.Node = a.header.Get(headerNode)
	p.RetryAfter = retryAfter(a.header.Get("Retry-After"))
	return p
}

func parseProblem(contentType string, body []byte) *Problem {
	media, _, _ := mime.ParseMediaType(contentType)
	p := &Problem{}
	if media == "application/problem+json" || media == "application/json" {
		if json.Unmarshal(body, p) == nil {
			return p
		}
	}
	line, _, _ := strings.Cut(strings.TrimSpace(string(body)), "\n")
	const most = 200
	if len(line) > most {
		line = line[:most] + "…"
	}
	return &Problem{Detail: strings.ToValidUTF8(line, "?")}
}

// retryAfter reads both forms of the Retry-After header.
func retryAfter(s string) time.Duration {
	if s == "" {
		return 0
	}
	if n, err := strconv.Atoi(s); err == nil {
		return time.Duration(min(max(n, 0), 3600)) * time.Second
	}
	if at, err := http.ParseTime(s); err == nil {
		return min(max(time.Until(at), 0), time.Hour)
	}
	return 0
}
