package workload

import (
	"encoding/json"
	"errors"
	"io"
	"maps"
	"net"
	"net/http"
	"regexp"
	"strings"

	"github.com/dunlindb/dunlin/internal/proof/checker"
)

// request is a request as it is sent, again and again if need be.
type request struct {
	method, path, body, token, idempotency string
	session                                string      // what its client has seen; empty: it has no session
	header                                 http.Header // further fields

	twice      bool   // to two nodes at the same time
	secondCopy string // further parameters for the second of these nodes
	hasty      bool   // the first attempt has r=1, so that a node which was just cut off applies it
	attempts   int    // at most, if it has an Idempotency-Key; 0: four

	imitates string // the shape of a typed or strong write that is sent as Dunlin's clients send it; else empty
	batched  *place // the key of such a write, if it goes as the line of a batch
}

// withR1 returns the request with r=1.
func (q request) withR1() request {
	q.path = rParameter.ReplaceAllString(q.path, "") + "&r=1"
	return q
}

var rParameter = regexp.MustCompile(`&r=\w+`)

type answer struct {
	status int
	header http.Header
	body   string
}

// exchange does a request, once.
func exchange(client *http.Client, q request) (a answer, err error) {
	// A body that net/http knows, an empty one too, has it repeat some requests by itself, and report only how the repetition failed.
	body := struct{ io.Reader }{strings.NewReader(q.body)}
	req, err := http.NewRequest(q.method, q.path, body)
	if err != nil {
		return a, err
	}
	req.ContentLength = int64(len(q.body))
	maps.Copy(req.Header, q.header)
	req.Header.Set("Accept", "application/json")
	if q.token != "" {
		req.Header.Set("Dunlin-Context", q.token)
	}
	if q.session != "" {
		req.Header.Set("Dunlin-Session", q.session)
	}
	if q.idempotency != "" {
		req.Header.Set("Idempotency-Key", q.idempotency)
	}
	resp, err := client.Do(req)
	if err != nil {
		return a, err
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	return answer{resp.StatusCode, resp.Header, string(b)}, err
}

// outcome is what a client may conclude from the answer to a write.
func (a answer) outcome(err error) checker.Outcome {
	if err != nil {
		if dial := (*net.OpError)(nil); errors.As(err, &dial) && dial.Op == "dial" {
			return checker.None
		}
		return checker.Unknown
	}
	if a.status < 300 {
		return checker.Acked
	}
	var p struct{ Outcome string }
	if json.Unmarshal([]byte(a.body), &p) == nil && p.Outcome == "none" {
		return checker.None
	}
	return checker.Unknown
}

// recognisedBy reports whether the node that was asked has found an earlier attempt. The header proves nothing after forwarding,
// because an earlier forward may have written.
func (a answer) recognisedBy(node string) bool {
	return a.header.Get("Dunlin-Repeated") != "" && a.header.Get("Dunlin-Node") == node
}

// failsConditionOf reports whether the request has a condition, which has not held.
func (a answer) failsConditionOf(q request) bool {
	return a.status == http.StatusPreconditionFailed && q.header.Get("If-Match")+q.header.Get("If-None-Match") != ""
}

// blamesClient reports whether the answer is a 4xx, other than for a quorum that is larger than the members that are left.
func (a answer) blamesClient() bool {
	tooFew := strings.Contains(a.body, `"parameter":"w"`) || strings.Contains(a.body, `"parameter":"r"`)
	return a.status >= 400 && a.status < 500 && !tooFew
}

// live returns the names of the values in an answer to a read, and their dots. t is the type of the bucket, if it has one.
func (a answer) live(t string) (names, dots []string, err error) {
	if t != "" {
		names, err = a.names(t)
		return names, nil, err
	}
	switch a.status {
	case http.StatusOK:
		return []string{checker.Name(a.body)}, []string{a.header.Get("Dunlin-Dot")}, nil
	case http.StatusMultipleChoices:
		var doc struct {
			Siblings []struct {
				Dot, Value string
				Deleted    bool
			}
		}
		if err := json.Unmarshal([]byte(a.body), &doc); err != nil {
			return nil, nil, err
		}
		for _, s := range doc.Siblings {
			if !s.Deleted {
				names, dots = append(names, checker.Name(s.Value)), append(dots, s.Dot)
			}
		}
	}
	return names, dots, nil
}
