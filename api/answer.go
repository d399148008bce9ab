package api

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/base64"
	"fmt"
	"mime/multipart"
	"net/http"
	"net/textproto"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/internal/kv"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// shown is a result that is to be sent to a client.
type shown struct {
	kv.Result
	node    string         // the name of the node that conducted the request
	session *clientSession // nil: none
}

// headerDegraded is set on an answer that fewer than r replicas stand behind.
const headerDegraded = "Dunlin-Degraded"

func acks(acked, n int) string {
	if acked <= ring.MaxN && n <= ring.MaxN {
		return acksTexts[acked][n]
	}
	return strconv.Itoa(acked) + "/" + strconv.Itoa(n)
}

var acksTexts = func() (texts [ring.MaxN + 1][ring.MaxN + 1]string) {
	for acked := range texts {
		for n := range texts[acked] {
			texts[acked][n] = strconv.Itoa(acked) + "/" + strconv.Itoa(n)
		}
	}
	return texts
}()

// show prepares a result for the answer, and counts its siblings in the metrics.
func (a *api) show(res kv.Result, session *clientSession) shown {
	a.metrics.siblings.Observe(float64(len(res.Live)))
	return shown{Result: res, node: cmp.Or(a.nameOf(res.Coordinator), a.deps.Name), session: session}
}

var (
	noCache  = []string{"no-cache"}
	byAccept = []string{"Accept"}
	inBytes  = []string{"bytes"}
	// A value is anybody's: a browser must not run it as a page of this server.
	sandboxed = []string{"default-src 'none'; sandbox"}
)

// headers sets what every answer about a key says.
func (s shown) headers(h http.Header) {
	h.Set(web.HeaderAcks, acks(s.Acks, s.N))
	if h.Get(headerNode) != s.node {
		h.Set(headerNode, s.node)
	}
	h["Cache-Control"] = noCache
	if s.session != nil {
		h.Del("Set-Cookie") // a write with returnbody sets the headers twice
		s.session.answer(h, s.Seen)
	}
	if s.Degraded {
		h.Set(headerDegraded, "fewer replicas were heard than asked for, the others are down; the value may be stale")
	}
	if s.Fence != 0 {
		h.Set(headerFence, strconv.FormatUint(s.Fence, 10))
	}
	if s.Token != "" {
		h.Set(headerContext, s.Token)
	}
	if n := len(s.Live); n > 1 {
		h.Set(web.HeaderSiblings, strconv.Itoa(n))
	}
}

// validators sets what a client can make a request conditional on.
func (s shown) validators(h http.Header, f form) {
	if s.Version != "" {
		h.Set("Etag", `"`+s.Version+string(f)+`"`) // Set would allocate to reach this spelling
	}
	h.Set("Last-Modified", s.LastModified().Time().Format(http.TimeFormat))
}

// valueHeaders sets what is said of a single value.
func (s shown) valueHeaders(h http.Header) {
	v := &s.Live[0]
	s.headers(h)
	s.validators(h, asItIs)
	h["Content-Security-Policy"] = sandboxed
	if dot := dotOf(v); dot != "" {
		h.Set(headerDot, dot)
	}
	setProperties(h, v)
}

// dotOf names the write that made a value. The value of a strong key has no dot.
func dotOf(v *vclock.Sibling) string {
	if v.Dot == (vclock.Dot{}) {
		return ""
	}
	return v.Dot.String()
}

// setProperties sets what a value was written with.
func setProperties(h map[string][]string, v *vclock.Sibling) {
	contentType, coding := mediaOf(v)
	h["Content-Type"] = []string{contentType}
	if coding != "" {
		h["Content-Encoding"] = []string{coding}
	}
	if at := expires(v); at != "" {
		h[headerExpires] = []string{at}
	}
}

// all are the siblings to show, in the order of their dots.
func (s shown) all() []vclock.Sibling {
	out := slices.Concat(s.Live, s.Deleted)
	slices.SortFunc(out, func(x, y vclock.Sibling) int { return x.Dot.Compare(y.Dot) })
	return out
}

// form is what a key is shown as. Its text ends the ETag, since ETags are strong.
type form string

const (
	asItIs   form = ""        // the value; or siblings as parts
	asJSON   form = "-json"   // siblings as JSON
	asObject form = "-object" // JSON of one shape, however many values there are
)

// objectType is the media type of asObject.
const objectType = "application/vnd.dunlin.object+json"

// form chooses what a request accepts.
func (s shown) form(r *http.Request) form {
	switch {
	case accepts(r, objectType):
		return asObject
	case len(s.Live) > 1 && wantsJSON(r):
		return asJSON
	}
	return asItIs
}

// write answers with the value, or with all siblings. There is at least one live one. status is for a single value.
func (s shown) write(w http.ResponseWriter, r *http.Request, status int) {
	h, f := w.Header(), s.form(r)
	if f == asItIs && len(s.Live) == 1 {
		s.valueHeaders(h)
		web.Send(w, status, s.Live[0].Value)
		return
	}
	s.headers(h)
	s.validators(h, f)
	h["Content-Security-Policy"] = sandboxed
	h["Vary"] = byAccept
	switch f {
	case asObject:
		h.Set("Content-Type", objectType)
		documentOf(s.object()).send(w, status)
	case asJSON:
		h.Set("Content-Type", "application/json")
		documentOf(&choicesJSON{s.Token, s.siblingsJSON()}).send(w, http.StatusMultipleChoices)
	default:
		boundary := s.boundary()
		h.Set("Content-Type", "multipart/mixed; boundary="+boundary)
		parts := func(out *bufio.Writer) { s.writeParts(out, boundary) }
		sendWritten(w, http.StatusMultipleChoices, lengthOf(parts), parts)
	}
}

// wantsJSON reports whether the client prefers JSON to the multipart form.
func wantsJSON(r *http.Request) bool { return accepts(r, "application/json") }

// accepts reports whether the Accept header names the media type, not only a range that takes it in.
func accepts(r *http.Request, media string) bool {
	for _, line := range r.Header.Values("Accept") {
		for part := range strings.SplitSeq(line, ",") {
			name, weight, _ := strings.Cut(part, ";")
			if strings.EqualFold(strings.TrimSpace(name), media) && !refuses(weight) {
				return true
			}
		}
	}
	return false
}

// refuses reports whether the parameters of a media range give it the weight 0.
func refuses(params string) bool {
	for p := range strings.SplitSeq(params, ";") {
		name, value, _ := strings.Cut(strings.TrimSpace(p), "=")
		if strings.EqualFold(name, "q") {
			q, err := strconv.ParseFloat(value, 64)
			return err == nil && q == 0
		}
	}
	return false
}

// boundary is a line that no value contains, and the same on every node, so that the ETag holds.
func (s shown) boundary() string {
	boundary := "dunlin-" + s.Version
	for i := 0; slices.ContainsFunc(s.Live, func(v vclock.Sibling) bool { return bytes.Contains(v.Value, []byte(boundary)) }); i++ {
		boundary = fmt.Sprintf("dunlin-%s-%d", s.Version, i)
	}
	return boundary
}

// writeParts leaves errors to out, which remembers the first one.
func (s shown) writeParts(out *bufio.Writer, boundary string) {
	m := multipart.NewWriter(out)
	must(m.SetBoundary(boundary))
	for _, v := range s.all() {
		h := textproto.MIMEHeader{
			headerDot:       {v.Dot.String()},
			"Last-Modified": {v.Stamp.Time().Format(http.TimeFormat)},
		}
		value := v.Value
		if v.Deleted {
			h.Set(headerDeleted, "true")
			value = nil
		} else {
			setProperties(h, &v)
		}
		part, err := m.CreatePart(h)
		if err != nil {
			return
		}
		_, _ = part.Write(value)
	}
	_ = m.Close()
}

// must holds for what is written into memory.
func must(err error) {
	if err != nil {
		panic("api: " + err.Error())
	}
}

// valueJSON is a value with its properties. Value is empty, and a document sends raw in its place.
type valueJSON struct {
	Dot             string  `json:"dot,omitempty"`
	ContentType     string  `json:"content_type,omitempty"`
	ContentEncoding string  `json:"content_encoding,omitempty"`
	Value           *string `json:"value,omitempty"`
	Encoding        string  `json:"encoding,omitempty"`
	Modified        string  `json:"modified,omitempty"`
	Expires         string  `json:"expires,omitempty"`

	raw []byte
}

func (v *valueJSON) appendValues(to []*valueJSON) []*valueJSON {
	if v.Value == nil {
		return to
	}
	return append(to, v)
}

func valueOf(v *vclock.Sibling) valueJSON {
	j := valueJSON{Dot: dotOf(v), Value: new(""), Encoding: "utf-8", Modified: modified(v.Stamp), Expires: expires(v), raw: v.Value}
	if !utf8.Valid(v.Value) {
		j.Encoding = "base64"
	}
	j.ContentType, j.ContentEncoding = mediaOf(v)
	return j
}

// siblingJSON is a value or a tombstone.
type siblingJSON struct {
	valueJSON
	Deleted bool `json:"deleted"`
}

func (s shown) siblingsJSON() []siblingJSON {
	out := make([]siblingJSON, 0, len(s.Live)+len(s.Deleted))
	for _, v := range s.all() {
		if v.Deleted {
			out = append(out, siblingJSON{valueJSON{Dot: v.Dot.String(), Modified: modified(v.Stamp)}, true})
		} else {
			out = append(out, siblingJSON{valueJSON: valueOf(&v)})
		}
	}
	return out
}

// choicesJSON is a key with several values.
type choicesJSON struct {
	Context  string        `json:"context"`
	Siblings []siblingJSON `json:"siblings"`
}

func (c *choicesJSON) appendValues(to []*valueJSON) []*valueJSON {
	for i := range c.Siblings {
		to = c.Siblings[i].appendValues(to)
	}
	return to
}

// objectJSON is a key with any number of values.
type objectJSON struct {
	Context string      `json:"context"`
	Values  []valueJSON `json:"values"`
}

func (o *objectJSON) appendValues(to []*valueJSON) []*valueJSON {
	for i := range o.Values {
		to = o.Values[i].appendValues(to)
	}
	return to
}

func (s shown) object() *objectJSON {
	o := &objectJSON{Context: s.Token, Values: make([]valueJSON, len(s.Live))}
	for i := range s.Live {
		o.Values[i] = valueOf(&s.Live[i])
	}
	return o
}

func modified(s vclock.Stamp) string { return s.Time().Format(time.RFC3339Nano) }

// text renders bytes for JSON: as they are where they are UTF-8, else in base64.
func text(b []byte) (value, encoding string) {
	if utf8.Valid(b) {
		return string(b), "utf-8"
	}
	return base64.StdEncoding.EncodeToString(b), "base64"
}
