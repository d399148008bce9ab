package api

import (
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dunlindb/dunlin/coordinator"
	"github.com/dunlindb/dunlin/internal/session"
	"github.com/dunlindb/dunlin/vclock"
)

// A session is carried by cookies, one for each name, so that two answers at once do not overwrite each other; or by a header, which
// has the whole session.
const (
	headerSession = "Dunlin-Session"
	newSession    = "new" // the value of the header that begins one

	cookieSession  = "dunlin"  // the client wants a session
	cookieName     = "dunlin." // followed by the first text of a name
	wordMajority   = "quorum"
	wordAll        = "all"
	sessionSeconds = 3600
	maxSeen        = 1024 // names that are read from one request
	// maxCookies is how many cookies one answer sets or deletes. Proxies refuse an answer with a large header, and the client would
	// then keep the cookies that caused it.
	maxCookies = 16
)

// hearsWords are the items of a session whose reads hear more replicas.
var hearsWords = map[session.Hears]string{session.Majority: wordMajority, session.All: wordAll}

// clientSession is the session of a request.
type clientSession struct {
	session.Session
	until    int64 // when its reads no longer hear more replicas, in Unix seconds
	byHeader bool
	marked   bool // the client has the cookie for sessions
	secure   bool // the client uses HTTPS
}

// sessionOf returns the session of a request; nil: it has none. always: each client of the bucket has one.
func sessionOf(r *http.Request, q query, always bool) (*clientSession, *problem) {
	text, given, p := oneHeader(r.Header, headerSession)
	if p != nil {
		return nil, p
	}
	wanted, p := q.boolean("session", always || given)
	if p != nil {
		return nil, p
	}
	if given && wanted {
		return sessionOfHeader(text)
	}
	s := &clientSession{secure: overHTTPS(r)}
	if cookies := r.Header["Cookie"]; len(cookies) > 0 && strings.Contains(strings.Join(cookies, ";"), cookieSession) {
		for _, c := range r.Cookies() {
			s.marked = s.marked || c.Name == cookieSession
			if name, ours := strings.CutPrefix(c.Name, cookieName); ours {
				s.take(name, c.Value) // a cookie that cannot be read is none
			}
		}
	}
	if _, said := q.get("session"); said && !wanted || !wanted && !s.marked && len(s.Names) == 0 && s.Hears == session.AsAsked {
		return nil, nil
	}
	return s, nil
}

// overHTTPS reports whether the client uses HTTPS, to this node or to a proxy. A client that lies about it only restricts its own cookies.
func overHTTPS(r *http.Request) bool {
	if r.TLS != nil {
		return true
	}
	first, _, _ := strings.Cut(r.Header.Get("X-Forwarded-Proto"), ",")
	return strings.EqualFold(strings.TrimSpace(first), "https")
}

func sessionOfHeader(text string) (*clientSession, *problem) {
	s := &clientSession{byHeader: true}
	for _, item := range strings.Fields(text) {
		name, value, _ := strings.Cut(item, "=")
		if item != newSession && !s.take(name, value) {
			return nil, badRequest(headerSession + " is " + newSession + " at first, and then the " + headerSession + " of the last answer as it came").about(headerSession)
		}
	}
	return s, nil
}

// take adds one item of a session.
func (s *clientSession) take(name, value string) bool {
	switch name {
	case wordMajority:
		return s.hear(session.Majority, value)
	case wordAll:
		return s.hear(session.All, value)
	}
	n, err := session.Parse(name, value)
	if err != nil || len(s.Names) == maxSeen {
		return false
	}
	s.Add(n)
	return true
}

// hear has the reads hear more replicas until a time in Unix seconds. 1 is an hour from now: cookies and the Go client tell no time.
func (s *clientSession) hear(h session.Hears, value string) bool {
	until, err := strconv.ParseInt(value, 10, 64)
	now := time.Now().Unix()
	if until == 1 {
		until = now + sessionSeconds
	}
	if until > now {
		s.Hears, s.until = max(s.Hears, h), min(max(s.until, until), now+sessionSeconds)
	}
	return err == nil
}

// seenKey is the part of the target's names that stands for its key.
func (t target) seenKey() uint64 {
	return session.KeyOf(vclock.Scope{Cluster: t.ring.Layout().ClusterID, Bucket: t.bucket, Key: t.key})
}

// of returns what the session has seen of a key, and how many replicas its reads hear.
func (s *clientSession) of(t target) ([]session.Name, session.Hears) {
	if s == nil {
		return nil, session.AsAsked
	}
	return s.Of(t.seenKey()), max(s.Hears, session.One)
}

// stamp is the latest that the session has seen of a key. Where the last writer wins, the session's write goes above it.
func (s *clientSession) stamp(t target) (latest vclock.Stamp) {
	names, _ := s.of(t)
	for _, n := range names {
		latest = max(latest, n.Stamp)
	}
	return latest
}

// learns returns what the client gets to know by the answer to its write: its value. Where others have replaced that already, or where
// the answer shows all values, it is all.
func (wr write) learns(o vclock.Object, id vclock.WriteID) vclock.Object {
	own := slices.DeleteFunc(slices.Clone(o.Siblings), func(s vclock.Sibling) bool { return s.ID != id })
	if wr.returnBody || len(own) == 0 {
		return o
	}
	return vclock.Object{Siblings: own}
}

// writeAbove has a write win over what the session has read where the last writer wins. A session that hears more replicas has
// forgotten names, and the stamps with them, so the key is read.
func (a *api) writeAbove(ctx context.Context, wr *write, id vclock.WriteID) {
	if !wr.props.LastWriteWins || wr.session == nil {
		return
	}
	wr.context.Stamp = max(wr.context.Stamp, wr.session.stamp(wr.target))
	if wr.session.Hears == session.AsAsked {
		return
	}
	req := coordinator.GetRequest{Bucket: wr.bucket, Key: wr.key, R: wr.r.word, Sloppy: wr.sloppy, LastWriteWins: true, Anyway: true}
	req.Seen, req.Hears = wr.session.of(wr.target)
	res, err := a.deps.KV.Get(ctx, req)
	if err != nil {
		return // the clocks decide
	}
	if applied, err := (vclock.Write{ID: id, LastWriteWins: true}).AppliedTo(res.Object, a.deps.Now().Add(-vclock.RetryWindow).UnixMilli()); !applied && err == nil {
		wr.context.Stamp = max(wr.context.Stamp, res.Object.Answer(0, true).Context.Stamp)
	}
}

// listed is how many primaries of each partition a listing hears, so that it has every key that the session has written or seen.
func (s *clientSession) listed(r asked, n int) asked {
	if s == nil {
		return r
	}
	least := 1
	switch s.Hears {
	case session.Majority:
		least = n/2 + 1
	case session.All:
		least = n
	}
	for _, x := range s.Names {
		least = min(max(least, x.Late+1), n)
	}
	switch {
	case least == n: // the listing may come to go by an epoch with more replicas
		return asked{least, coordinator.All}
	case least <= r.k:
		return r
	}
	return asked{least, least}
}

// answer tells the client what it has seen by this answer.
func (s *clientSession) answer(h http.Header, a session.Answer) {
	c := s.After(a)
	h["Cache-Control"] = []string{"private, no-cache"} // what one client has seen is nothing for a shared cache
	if s.byHeader {
		until := s.until
		if c.Hears != session.AsAsked {
			until = time.Now().Unix() + sessionSeconds
		}
		h[headerSession] = []string{textOf(s.With(c), until)}
		return
	}
	if cookies := s.cookies(c); len(cookies) > 0 {
		h["Set-Cookie"] = cookies
	}
}

// cookies returns the values of Set-Cookie that make a change. If there is no room to delete a name, it stays true, and a later
// answer deletes it.
func (s *clientSession) cookies(c session.Change) (out []string) {
	attributes := "; Path=/; HttpOnly; SameSite=Lax"
	if s.secure {
		attributes += "; Secure"
	}
	if !s.marked {
		out = append(out, cookieSession+"=1"+attributes) // ends with the browser
	}
	attributes += "; Max-Age=" + strconv.Itoa(sessionSeconds)
	for _, n := range c.Set {
		name, value := n.Text()
		out = append(out, cookieName+name+"="+value+attributes)
	}
	if word := hearsWords[c.Hears]; word != "" { // lasts as long as the latest name that it stands for
		out = append(out, cookieName+word+"=1"+attributes)
	}
	for _, n := range c.Forget[:min(len(c.Forget), maxCookies-len(out))] {
		name, _ := n.Text()
		out = append(out, cookieName+name+"=; Path=/; Max-Age=0")
	}
	return out
}

// textOf is the session as the header has it. Its reads hear more replicas until then.
func textOf(s session.Session, until int64) string {
	var items []string
	if word := hearsWords[s.Hears]; word != "" {
		items = append(items, word+"="+strconv.FormatInt(until, 10))
	}
	for _, n := range s.Names {
		name, value := n.Text()
		items = append(items, name+"="+value)
	}
	if len(items) == 0 {
		return newSession
	}
	return strings.Join(items, " ")
}
