package api

import (
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/internal/kv"
	"github.com/dunlindb/dunlin/vclock"
)

// conditions are a request's preconditions (RFC 9110, 13.1).
type conditions struct {
	match, noneMatch etags
	// unmodified and modified are If-Unmodified-Since and If-Modified-Since. A date is zero if it was not given, or if an ETag was
	// given for the same purpose, which takes precedence.
	unmodified, modified time.Time
}

// etags is a condition's list. The zero value is a condition that was not given.
type etags struct {
	any  bool // *
	tags []etag
}

type etag struct {
	weak bool
	tag  string
}

func (e etags) given() bool { return e.any || len(e.tags) > 0 }

func conditionsOf(h http.Header) (c conditions, p *web.Problem) {
	if c.match, p = parseETags(h, "If-Match"); p != nil {
		return c, p
	}
	if c.noneMatch, p = parseETags(h, "If-None-Match"); p != nil {
		return c, p
	}
	if since, given := h["If-Unmodified-Since"]; given && !c.match.given() {
		var err error
		if c.unmodified, err = http.ParseTime(strings.Join(since, ",")); err != nil {
			return c, web.BadRequest("If-Unmodified-Since is no date; send the Last-Modified of an answer, such as " + http.TimeFormat).About("If-Unmodified-Since")
		}
	}
	if since, given := h["If-Modified-Since"]; given && !c.noneMatch.given() {
		c.modified, _ = http.ParseTime(strings.Join(since, ",")) // without a date the value is sent
	}
	return c, nil
}

// parseETags reads * or a list of entity tags (RFC 9110, 8.8.3).
func parseETags(h http.Header, name string) (etags, *web.Problem) {
	values := h.Values(name)
	if len(values) == 0 {
		return etags{}, nil
	}
	bad := func() (etags, *web.Problem) {
		return etags{}, web.BadRequest(name + " is neither * nor a list of ETags, which are in double quotes").About(name)
	}
	rest := strings.TrimSpace(strings.Join(values, ","))
	if rest == "*" {
		return etags{any: true}, nil
	}
	var out etags
	for {
		rest = strings.TrimLeft(rest, " \t,")
		if rest == "" {
			break
		}
		var e etag
		rest, e.weak = strings.CutPrefix(rest, "W/")
		opened, ok := strings.CutPrefix(rest, `"`)
		if !ok {
			return bad()
		}
		if e.tag, rest, ok = strings.Cut(opened, `"`); !ok {
			return bad()
		}
		if rest = strings.TrimLeft(rest, " \t"); rest != "" && rest[0] != ',' {
			return bad()
		}
		out.tags = append(out.tags, e)
	}
	if len(out.tags) == 0 {
		return bad()
	}
	return out, nil
}

// names reports whether the tag is in the list, weak or not.
func (e etags) names(tag string) bool {
	return slices.ContainsFunc(e.tags, func(t etag) bool { return t.tag == tag })
}

// rules returns the conditions in terms of versions, without If-Modified-Since. A weak tag counts too: a proxy that compresses has
// changed the bytes of the answer, but the tag still names one version.
func (c conditions) rules() kv.Conditions {
	return kv.Conditions{Match: c.match.versions(), NoneMatch: c.noneMatch.versions(), UnmodifiedSince: c.unmodified}
}

// versions returns the versions that the tags name in any form, or nil if the condition was not given.
func (e etags) versions() *kv.Versions {
	if !e.given() {
		return nil
	}
	v := &kv.Versions{Any: e.any}
	for _, t := range e.tags {
		v.List = append(v.List, versionOfTag(t.tag))
	}
	return v
}

// checkRead judges If-Match and If-Unmodified-Since for a read. A client may join the bytes of two such reads, so weak tags do not count.
func (c conditions) checkRead(v kv.View) *web.Problem {
	if !c.rules().Unchanged(v) {
		return conditionFailed()
	}
	if len(c.match.tags) > 0 && !slices.ContainsFunc(c.match.tags, func(t etag) bool { return !t.weak && versionOfTag(t.tag) == v.Version }) {
		return web.NewProblem(http.StatusPreconditionFailed, "precondition", "the key has this version, but a read takes no weak ETag in If-Match; "+
			"a proxy that compresses adds the W/: send the ETag without it").About("If-Match")
	}
	return nil
}

// versionOfTag strips the form from an ETag.
func versionOfTag(tag string) string {
	if version, ok := strings.CutSuffix(tag, string(asJSON)); ok {
		return version
	}
	return strings.TrimSuffix(tag, string(asObject))
}

// isNews judges If-None-Match and If-Modified-Since for a read that has found a value with this tag. A value that was written in the
// second of the date is news, since it may have replaced another value of that second.
func (c conditions) isNews(s shown, tag string) bool {
	if c.noneMatch.given() {
		return !c.noneMatch.any && !c.noneMatch.names(tag)
	}
	return c.modified.IsZero() || !second(s.LastModified()).Before(c.modified)
}

// second truncates a stamp to the second, as Last-Modified shows it.
func second(s vclock.Stamp) time.Time { return s.Time().Truncate(time.Second) }

// conditionFailed returns the answer to a request whose condition does not hold.
func conditionFailed() *web.Problem {
	return web.NewProblem(http.StatusPreconditionFailed, "precondition",
		"the key is not, or no longer, what the condition says; read it again")
}

// checkWholeWrite refuses header fields that a write here would not obey: Range fields would write a part of a value, and
// If-Modified-Since is for reads.
func checkWholeWrite(h http.Header) *web.Problem {
	for _, x := range [...]struct{ name, cure string }{
		{"Content-Range", "a value is written as a whole: send all of it, without Content-Range"},
		{"Range", "a value is written and deleted as a whole: send no Range"},
		{"If-Modified-Since", "If-Modified-Since is for reads; a write takes If-Match, If-None-Match or If-Unmodified-Since"},
	} {
		if _, given := h[x.name]; given {
			return web.BadRequest(x.cure).About(x.name)
		}
	}
	return nil
}

// unconditional makes a handler refuse conditions, which only requests of one key take.
func unconditional(h handler) handler {
	return func(a *api, w http.ResponseWriter, r *http.Request, q web.Query) *web.Problem {
		for _, name := range [...]string{"If-Match", "If-None-Match", "If-Unmodified-Since"} {
			if _, given := r.Header[name]; given {
				return web.BadRequest("only a request of one key takes " + name + "; send this one without it").About(name)
			}
		}
		if p := checkWholeWrite(r.Header); p != nil {
			return p
		}
		return h(a, w, r, q)
	}
}
