package api

import (
	"net/http"
	"strconv"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/internal/kv"
	"github.com/dunlindb/dunlin/internal/model/quorum"
)

// deleteRange deletes the keys that a listing with the same parameters shows.
func (a *api) deleteRange(w http.ResponseWriter, r *http.Request, q web.Query) *web.Problem {
	l, q, p := a.rangeOf(w, r, q)
	if p != nil {
		return p.NothingStored()
	}
	doc, p := a.deleteListed(r, l, q)
	if p != nil {
		return p
	}
	return web.WriteJSON(w, doc.status(), doc)
}

// rangeOf returns the listing of a range's DELETE, and the parameters of its deletes.
func (a *api) rangeOf(w http.ResponseWriter, r *http.Request, q web.Query) (l kv.Listing, _ web.Query, p *web.Problem) {
	if p = checkRange(r, q); p != nil {
		return l, nil, p
	}
	if l, p = a.listingOf(w, r, q); p != nil {
		return l, nil, p
	}
	t, p := a.target(l.Bucket, "")
	if p != nil {
		return l, nil, p
	}
	if q, p = t.queryForKind(q); p != nil {
		return l, nil, p
	}
	c, p := a.writing(q, t.Props, t.replicas)
	if p != nil {
		return l, nil, p
	}
	// The listing hears as many replicas as the deletes must reach. Otherwise a repeated request would find no key, and succeed,
	// although w was never reached.
	hears := c.W
	if hears.Level == quorum.Each {
		hears = t.MeetingAll()
	}
	if _, chosen := q.Get("r"); !chosen && !t.Strong && hears.Count > l.R.Count {
		q = append(q, web.Parameter{Name: "r", Value: textOfLevel(hears)})
		if l, p = a.listingOf(w, r, q); p != nil {
			return l, nil, p
		}
	}
	l.Sloppy = false // a listing that may lack keys of the session fails
	return l, q, nil
}

// textOfLevel returns the parameter r that asks for a quorum.
func textOfLevel(r quorum.Resolved) string {
	if r.Level == quorum.Local {
		return "local"
	}
	return strconv.Itoa(r.Count)
}

// checkRange refuses what would make the range wider than the client means, such as an unset variable, or a bound in the body.
func checkRange(r *http.Request, q web.Query) *web.Problem {
	if q.Value("prefix") == "" {
		return web.BadParameter("prefix", "prefix is missing or empty, so nothing was deleted; "+
			"DELETE /kv/{bucket}/{key} deletes one key, and DELETE /buckets/{bucket} deletes all")
	}
	for _, name := range []string{"after", "before"} {
		if key, given := q.Get(name); given && key == "" {
			return web.BadParameter(name, name+" is empty, so nothing was deleted; give a key, or leave "+name+" out")
		}
	}
	for _, name := range []string{"Dunlin-Context", "Idempotency-Key"} {
		if r.Header.Get(name) != "" {
			return web.BadParameter(name, name+" is for one key, so nothing was deleted; leave it out")
		}
	}
	if n, _ := r.Body.Read(make([]byte, 1)); n > 0 {
		return web.BadParameter("body", "a DELETE has no body, so nothing was deleted; put the bounds into the URL, as curl -G does")
	}
	return nil
}
