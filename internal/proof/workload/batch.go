package workload

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/dunlindb/dunlin/internal/proof/checker"
)

// batchLines is the most keys of a batch.
const batchLines = 8

// line is one operation of a batch, and its record in the history.
type line struct {
	Op          string  `json:"op"`
	Bucket      string  `json:"bucket"`
	Key         string  `json:"key"`
	Value       *string `json:"value,omitempty"`
	Context     string  `json:"context,omitempty"`
	Idempotency string  `json:"idempotency_key,omitempty"`
	IfNoneMatch string  `json:"if_none_match,omitempty"`

	Add    json.RawMessage `json:"add,omitempty"`
	Remove json.RawMessage `json:"remove,omitempty"`
	Patch  json.RawMessage `json:"patch,omitempty"`
	Min    json.RawMessage `json:"min,omitempty"`

	record *checker.Operation
}

// batchStep reads some keys in one batch, and writes them in another. The checker judges each line as a request of its own.
func (c *client) batchStep() {
	c.session = "" // a batch has none
	how := place{bucket: c.opt.Bucket, strict: c.rnd.IntN(3) == 0}
	var places []place
	for range 2 + c.rnd.IntN(batchLines-2) {
		p := place{bucket: c.opt.Bucket, key: c.use(c.rnd.IntN(c.opt.Keys)), strict: how.strict}
		if c.opt.LWW != "" && c.rnd.IntN(4) == 0 {
			p.bucket = c.opt.LWW
		}
		if !slices.Contains(places, p) {
			places = append(places, p)
		}
	}
	read := c.getBatch(how, places)
	query, w := c.query(how, "w")
	if !how.strict && w == 1 { // a retry finds the first write only if R + W > N
		query += "&r=" + c.quorum(how, c.opt.N)
	}
	var lines []*line
	for i, p := range places {
		switch x, s := c.rnd.IntN(100), read[i]; {
		case x < 10:
			lines = append(lines, c.putLine(p, seen{}, false))
		case s == nil || x < 35:
		case x < 50 && s.token != "":
			lines = append(lines, deleteLine(p, *s))
		default:
			lines = append(lines, c.putLine(p, *s, x < 70 && c.mayRetry(p.name())))
		}
	}
	if c.rnd.IntN(100) < c.opt.Once {
		if p, ok := c.newOnce(how.strict); ok {
			lines = append(lines, c.putLine(p, seen{}, c.rnd.IntN(2) == 0 && c.mayRetry(p.name())))
		}
	}
	c.writeBatch(query, w, lines)
}

func (c *client) putLine(p place, s seen, idempotent bool) *line {
	c.n++
	name := fmt.Sprintf("b%d-%d", c.id, c.n)
	l := &line{Op: "put", Bucket: p.bucket, Key: p.key, Context: s.token}
	if idempotent {
		name += "i"
		l.Idempotency = name
	}
	l.Value = new(checker.Value(name, c.opt.ValueSize))
	l.record = &checker.Operation{Kind: checker.Put, Value: name, Strict: p.strict, Sure: s.sure}
	return l
}

func deleteLine(p place, s seen) *line {
	o := &checker.Operation{Kind: checker.Delete, Strict: p.strict, Sure: s.sure}
	return &line{Op: "delete", Bucket: p.bucket, Key: p.key, Context: s.token, record: o}
}

// lineOf returns the line that does what a PUT or DELETE does.
func lineOf(p place, q request, o *checker.Operation) *line {
	l := &line{
		Op: strings.ToLower(q.method), Bucket: p.bucket, Key: p.key, Context: q.token, Idempotency: q.idempotency,
		IfNoneMatch: q.header.Get("If-None-Match"), record: o,
	}
	if q.method == http.MethodPut {
		l.Value = &q.body
	}
	return l
}

// beginLine completes the record of a line that is about to be sent for the first time.
func (c *client) beginLine(l *line, outcome checker.Outcome) *checker.Operation {
	o := l.record
	o.Client, o.Bucket, o.Key, o.Context, o.Idempotent = c.id, l.Bucket, l.Key, l.Context, l.Idempotency
	o.Region, o.Start, o.Outcome = c.region, c.Since(), outcome
	return o
}

// getBatch reads the places with the parameters of how. A read that has failed is nil.
func (c *client) getBatch(how place, places []place) []*seen {
	lines := make([]*line, len(places))
	for i, p := range places {
		lines[i] = &line{Op: "get", Bucket: p.bucket, Key: p.key, record: &checker.Operation{Kind: checker.Get, Strict: p.strict}}
		c.beginLine(lines[i], checker.Unknown)
	}
	query, _ := c.query(how, "r")
	answers, err := c.sendBatch(query, lines)
	read := make([]*seen, len(places))
	for i, a := range answers {
		o := lines[i].record
		o.End = c.Since()
		if c.noteRead(places[i], o, a, err); o.Outcome == checker.Acked {
			read[i] = &seen{token: o.Answer, sure: o.Got}
		}
		c.history.Record(o)
		c.count("batch get " + string(o.Outcome))
	}
	return read
}

// writeBatch sends writes that ask for at least w replicas. It repeats the lines that have an idempotency key and have failed.
func (c *client) writeBatch(query string, w int, lines []*line) {
	for _, l := range lines {
		o := c.beginLine(l, checker.None)
		o.W, o.Each = w, strings.HasPrefix(query, "?w=each")
		o.Finds = c.finds(o, request{path: query, idempotency: l.Idempotency})
	}
	for len(lines) > 0 {
		answers, err := c.sendBatch(query, lines)
		var again []*line
		for i, a := range answers {
			o := lines[i].record
			o.Attempts++
			o.End = c.Since()
			noteWrite(o, a, err)
			if o.Idempotent != "" && o.Outcome != checker.Acked && o.Attempts < 4 {
				again = append(again, lines[i])
				continue
			}
			c.history.Record(o)
			c.count("batch " + string(o.Kind) + " " + string(o.Outcome))
		}
		lines = again
	}
}

// sendBatch returns for each line the answer that a request of its own would have had. An error is that of all lines.
func (c *client) sendBatch(query string, lines []*line) ([]answer, error) {
	var body strings.Builder
	for _, l := range lines {
		if err := json.NewEncoder(&body).Encode(l); err != nil {
			panic(err) // a line has only strings
		}
	}
	whole, err := c.send(request{method: "POST", path: "/batch" + query, body: body.String()}, lines[0].record)
	for _, l := range lines {
		l.record.Node = lines[0].record.Node
	}
	answers := slices.Repeat([]answer{whole}, len(lines))
	if err != nil || whole.status != http.StatusOK {
		return answers, err
	}
	results := slices.Collect(strings.Lines(whole.body))
	if len(results) != len(lines) {
		err = fmt.Errorf("%d results", len(results))
	}
	for i := 0; i < len(lines) && err == nil; i++ {
		answers[i], err = answerOfLine(results[i])
	}
	if err != nil {
		c.history.Breach("", fmt.Sprintf("an unreadable answer to a batch of %d lines: %v: %s", len(lines), err, whole.body))
	}
	return answers, err
}

func answerOfLine(text string) (answer, error) {
	var r struct {
		Status              int
		Context, Dot, Value string
		Node, ETag          string
		Fence               json.Number
		Degraded, Repeated  bool
		Problem             json.RawMessage
	}
	err := json.Unmarshal([]byte(text), &r)
	a := answer{r.Status, http.Header{"Dunlin-Context": {r.Context}, "Dunlin-Dot": {r.Dot}}, cmp.Or(string(r.Problem), r.Value, text)}
	a.header.Set("Dunlin-Node", r.Node)
	a.header.Set("ETag", r.ETag)
	a.header.Set("Dunlin-Fence", r.Fence.String())
	if r.Repeated {
		a.header.Set("Dunlin-Repeated", "true")
	}
	if r.Degraded {
		a.header.Set("Dunlin-Degraded", "true")
	}
	return a, err
}
