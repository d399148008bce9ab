package api

import (
	"context"
	"encoding/base64"
	"errors"
	"net/http"
	"net/url"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/dunlindb/dunlin/coordinator"
)

const (
	defaultLimit = 100
	// maxPageValues bounds the values of one page, in bytes. When it is reached, the page ends early and has a next.
	maxPageValues = 8 << 20
	listWorkers   = 16
	// maxPatience is how long a session's listing waits for replicas that its client has not asked for.
	maxPatience = 2 * time.Second
)

// listing is a checked request for keys.
type listing struct {
	target
	reading
	// hears is how many primaries list each partition: reading.r or, in a session, perhaps more.
	hears  asked
	query  query
	prefix string
	after  string
	limit  int
	values bool
}

// page is the answer to a listing.
type page struct {
	keys    []string
	entries []resultJSON // with values: one for each key
	next    string
	// degraded: too few primaries listed their keys to have all that the session has seen.
	degraded bool
}

func (a *api) list(w http.ResponseWriter, r *http.Request, q query) *problem {
	l, p := a.listingOf(r, q)
	if p != nil {
		return p
	}
	ctx, cancel := a.working(r.Context(), l.timeout)
	defer cancel()
	pg, p := a.collect(ctx, l)
	if p != nil {
		return p
	}
	h := w.Header()
	h.Set("Cache-Control", "no-cache")
	h.Set("Vary", "Accept")
	if pg.degraded {
		h.Set(headerDegraded, "fewer replicas were heard than this session needs, the others are down; keys may be missing")
	}
	if pg.next != "" {
		q := url.Values{}
		for _, p := range l.query {
			q.Set(p.name, p.value)
		}
		q.Set("after", pg.next)
		h.Set("Link", "</kv/"+l.bucket+"?"+q.Encode()+`>; rel="next"`)
	}
	if accepts(r, ndjson) {
		h.Set("Content-Type", ndjson)
		send(w, http.StatusOK, pg.lines())
		return nil
	}
	return writeJSON(w, http.StatusOK, pg.document())
}

func (a *api) listingOf(r *http.Request, q query) (l listing, p *problem) {
	l.query = q
	bucket, p := bucketOf(r)
	if p != nil {
		return l, p
	}
	if l.target, p = a.target(bucket, ""); p != nil {
		return l, p
	}
	if p = q.untraced(); p != nil {
		return l, p
	}
	if l.reading, p = a.reading(q, l.props, l.replicas); p != nil {
		return l, p
	}
	if l.session, p = sessionOf(r, q, l.props.Session); p != nil {
		return l, p
	}
	l.hears = l.session.listed(l.r, l.n)
	if l.limit, p = q.number("limit", defaultLimit, 1, MaxLimit); p != nil {
		return l, p
	}
	if l.values, p = q.boolean("values", false); p != nil {
		return l, p
	}
	l.prefix, l.after = q.value("prefix"), q.value("after")
	for _, name := range []string{"prefix", "after"} {
		if len(q.value(name)) > MaxKey {
			return l, badParameter(name, name+" is longer than a key can be")
		}
	}
	return l, nil
}

// listed returns how many primaries must list each partition. Fallbacks list nothing.
func (l *listing) listed() int {
	if l.pr > l.hears.k {
		return l.pr
	}
	return l.hears.word
}

// wishes reports whether the listing may do with fewer primaries than it wants to hear.
func (l *listing) wishes() bool { return l.sloppy && l.hears.k > max(l.r.k, l.pr) }

// doWithFewer makes a session's listing hear as many primaries as the client asked for, if it failed because more do not answer.
func (l *listing) doWithFewer(err error) bool {
	q, ok := errors.AsType[*coordinator.QuorumError](err)
	if !ok || q.Kind != coordinator.Unavailable && q.Kind != coordinator.Timeout || !l.wishes() {
		return false
	}
	l.hears = l.r
	return true
}

// collect gathers one page. If the time runs out after some keys were found, these keys are the page, and its next says that there
// are more.
func (a *api) collect(ctx context.Context, l listing) (page, *problem) {
	pg := page{next: l.after}
	room := maxPageValues
	for {
		req := coordinator.ListRequest{
			Bucket: l.bucket, Prefix: l.prefix, After: pg.next, Limit: l.limit - len(pg.keys),
			R:             l.listed(),
			LastWriteWins: l.props.LastWriteWins,
		}
		if l.session != nil {
			req.AtLeast = l.hears.k
		}
		part, err := a.listPart(ctx, l, req)
		if l.doWithFewer(err) {
			pg.degraded = true
			continue
		}
		if err != nil {
			if pg.next != l.after && ctx.Err() != nil {
				return pg, nil
			}
			return page{}, a.failure(err, false)
		}
		if l.values && len(part.Keys) > 0 {
			full, p := a.addValues(ctx, l, &pg, part, &room)
			if p != nil && (pg.next == l.after || ctx.Err() == nil) {
				return page{}, p
			}
			if full || p != nil {
				return pg, nil
			}
		} else {
			pg.keys = append(pg.keys, part.Keys...)
			pg.next = part.Next
		}
		if pg.next == "" || len(pg.keys) >= l.limit {
			return pg, nil
		}
	}
}

func (a *api) listPart(ctx context.Context, l listing, req coordinator.ListRequest) (coordinator.ListPage, error) {
	if l.wishes() {
		var cancel func()
		ctx, cancel = context.WithTimeout(ctx, min(maxPatience, l.timeout/2))
		defer cancel()
	}
	return a.deps.KV.List(ctx, req)
}

// addValues reads the keys of part, a few at once, and adds them to the page until its room is used up.
func (a *api) addValues(ctx context.Context, l listing, pg *page, part coordinator.ListPage, room *int) (full bool, p *problem) {
	for at := 0; at < len(part.Keys); at += listWorkers {
		keys := part.Keys[at:min(at+listWorkers, len(part.Keys))]
		results := make([]shown, len(keys))
		problems := make([]*problem, len(keys))
		var wg sync.WaitGroup
		for i, key := range keys {
			wg.Go(func() {
				// The handler's recover does not see panics of this goroutine.
				defer func() {
					if v := recover(); v != nil {
						problems[i] = a.panicked("a read of a listing panicked", v, "key", key)
					}
				}()
				t := l.target
				t.key = key
				results[i], problems[i] = a.read(ctx, t, l.reading)
			})
		}
		wg.Wait()
		for i, key := range keys {
			if problems[i] != nil {
				return false, problems[i]
			}
			if results[i].Found() { // else the key was deleted, or expired, after it was listed
				e := results[i].json()
				e.setKey(key)
				pg.keys = append(pg.keys, key)
				pg.entries = append(pg.entries, e)
			}
			pg.next = key
			for _, s := range results[i].Live {
				*room -= len(s.Value)
			}
			if *room <= 0 && (at+i+1 < len(part.Keys) || part.Next != "") {
				return true, nil
			}
		}
	}
	pg.next = part.Next
	return false, nil
}

// keyText is a key in JSON: the text or, if the key is not UTF-8, its base64.
type keyText struct {
	Key         string `json:"key"`
	KeyEncoding string `json:"key_encoding,omitempty"`
}

func textOfKey(key string) keyText {
	if utf8.ValidString(key) {
		return keyText{Key: key}
	}
	return keyText{base64.StdEncoding.EncodeToString([]byte(key)), "base64"}
}

// document is the page as one JSON object. A key is a string. If the key is not UTF-8, or values were asked for, it is an object.
func (pg page) document() any {
	doc := struct {
		Keys         []any  `json:"keys"`
		Next         string `json:"next,omitempty"`
		NextEncoding string `json:"next_encoding,omitempty"`
	}{Keys: make([]any, 0, len(pg.keys))}
	for i, key := range pg.keys {
		switch k := textOfKey(key); {
		case pg.entries != nil:
			doc.Keys = append(doc.Keys, pg.entries[i])
		case k.KeyEncoding != "":
			doc.Keys = append(doc.Keys, k)
		default:
			doc.Keys = append(doc.Keys, key)
		}
	}
	next := textOfKey(pg.next)
	doc.Next, doc.NextEncoding = next.Key, next.KeyEncoding
	return doc
}

// lines is the page with one JSON object a line. Each line has a key. If there are more keys, the last line has the next.
func (pg page) lines() []byte {
	var out []byte
	for i, key := range pg.keys {
		var line any = textOfKey(key)
		if pg.entries != nil {
			line = pg.entries[i]
		}
		out = append(out, jsonLine(line)...)
	}
	if pg.next != "" {
		next := textOfKey(pg.next)
		out = append(out, jsonLine(struct {
			Next         string `json:"next"`
			NextEncoding string `json:"next_encoding,omitempty"`
		}{next.Key, next.KeyEncoding})...)
	}
	return out
}

// resultJSON is an entry of a listing, or the result of an operation of a batch.
type resultJSON struct {
	Status int `json:"status,omitempty"`
	*keyText
	Context      string        `json:"context,omitempty"`
	ETag         string        `json:"etag,omitempty"`
	valueJSON                  // if there is one; of several, only Modified
	Siblings     []siblingJSON `json:"siblings,omitempty"`
	SiblingCount int           `json:"sibling_count,omitempty"` // live ones, where more than one
	Node         string        `json:"node,omitempty"`
	Acks         string        `json:"acks,omitempty"`
	Repeated     bool          `json:"repeated,omitempty"`
	Degraded     bool          `json:"degraded,omitempty"` // as headerDegraded
	Problem      *problem      `json:"problem,omitempty"`
}

func (r *resultJSON) setKey(key string) {
	k := textOfKey(key)
	r.keyText = &k
}

// json renders the value, or all siblings.
func (s shown) json() resultJSON {
	r := s.bare()
	switch len(s.Live) {
	case 0:
	case 1:
		r.ETag, r.valueJSON = `"`+s.etag+`"`, valueOf(&s.Live[0])
	default:
		r.ETag, r.Modified = `"`+s.etag+`"`, modified(s.LastModified())
		r.Siblings = s.siblingsJSON()
	}
	return r
}

// bare renders the fields that an answer to a single request has in its headers.
func (s shown) bare() resultJSON {
	r := resultJSON{Context: s.token, Node: s.node, Acks: s.acks, Degraded: s.degraded}
	if n := len(s.Live); n > 1 {
		r.SiblingCount = n
	}
	return r
}
