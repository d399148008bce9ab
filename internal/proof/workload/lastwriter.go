package workload

import (
	"encoding/json"
	"net/url"
	"strconv"
	"strings"

	"github.com/dunlindb/dunlin/internal/proof/checker"
)

// finds returns [checker.Operation.Finds] of a write. It is 0 where N is not one fixed number.
func (c *client) finds(o *checker.Operation, q request) int {
	if q.idempotency == "" || c.opt.LWW == "" || o.Bucket != c.opt.LWW || c.region != "" || c.opt.Words {
		return 0
	}
	u, err := url.Parse(q.path)
	if err != nil {
		return 0
	}
	r := c.opt.N/2 + 1
	if u.Query().Has("r") {
		if r, err = strconv.Atoi(u.Query().Get("r")); err != nil {
			return 0
		}
	}
	return c.opt.N - r + 1
}

// primaries returns [checker.Operation.Primaries] of an acknowledged write. For a sloppy one, the trace must show that the
// coordinator applied it, and that no hint took part.
func (a answer) primaries(o *checker.Operation) int {
	switch {
	case o.Finds == 0:
		return 0
	case o.Strict:
		return o.W
	}
	var doc struct {
		Trace []struct{ Kind, Detail string }
	}
	if json.Unmarshal([]byte(a.body), &doc) != nil {
		return 0
	}
	n := 0
	for _, step := range doc.Trace {
		switch {
		case strings.Contains(step.Kind+step.Detail, "hint"):
			return 0
		case step.Kind == "mint" && step.Detail == "applied to the local copy":
			n = o.W
		}
	}
	return n
}
