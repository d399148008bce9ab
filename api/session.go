package api

import (
	"cmp"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/internal/model/session"
)

// A session is carried by cookies, one for each name, so that two answers at once do not overwrite each other; or by a header, which
// has the whole session.
const (
	headerSession = "Dunlin-Session"
	newSession    = "new" // the value of the header that begins one

	cookieSession  = "dunlin"  // the client wants a session
	cookieName     = "dunlin." // followed by the first text of a name
	serialMark     = "~"       // begins the serial number of a name's cookie, which it has with several regions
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
	now      int64  // in Unix seconds; only of a session that the client has sent
	until    int64  // when its reads no longer hear more replicas, in Unix seconds
	serial   uint64 // the highest of the cookies
	byHeader bool
	marked   bool // the client has the cookie for sessions
	secure   bool // the client uses HTTPS
}

// sessionOf returns the session of a request; nil: it has none.
func (t target) sessionOf(r *http.Request, q web.Query, now func() time.Time) (*clientSession, *web.Problem) {
	s, p := parseSession(r, q, t.Props.Session, now)
	if s != nil && t.Regional() {
		s.Regional, s.Hears = true, session.AsAsked
	}
	return s, p
}

// parseSession reads the header or the cookies of a session. always: each client of the bucket has one.
func parseSession(r *http.Request, q web.Query, always bool, now func() time.Time) (*clientSession, *web.Problem) {
	text, given, p := oneHeader(r.Header, headerSession)
	if p != nil {
		return nil, p
	}
	wanted, p := q.Boolean("session", always || given)
	if p != nil {
		return nil, p
	}
	if given && wanted {
		return sessionOfHeader(text, now().Unix())
	}
	s := &clientSession{secure: overHTTPS(r)}
	if cookies := r.Header["Cookie"]; len(cookies) > 0 && strings.Contains(strings.Join(cookies, ";"), cookieSession) {
		s.now = now().Unix()
		s.takeCookies(r.Cookies())
	}
	if _, said := q.Get("session"); said && !wanted || !wanted && !s.marked && len(s.Names) == 0 && s.Hears == session.AsAsked {
		return nil, nil
	}
	return s, nil
}

// takeCookies adds the items of a session, the oldest first. Clients send cookies in any order: curl begins with the newest.
func (s *clientSession) takeCookies(cookies []*http.Cookie) {
	slices.SortStableFunc(cookies, func(a, b *http.Cookie) int { return cmp.Compare(serialOf(a), serialOf(b)) })
	for _, c := range cookies {
		s.marked = s.marked || c.Name == cookieSession
		if name, ours := strings.CutPrefix(c.Name, cookieName); ours {
			value, _, _ := strings.Cut(c.Value, serialMark)
			if s.take(name, value) { // a cookie that cannot be read is none
				s.serial = serialOf(c)
			}
		}
	}
}

// serialOf returns the serial number at the end of a cookie's value, or 0.
func serialOf(c *http.Cookie) uint64 {
	_, text, has := strings.Cut(c.Value, serialMark)
	if !has {
		return 0
	}
	serial, _ := strconv.ParseUint(text, 36, 40) // 0, or the highest number, if the client has changed it
	return serial
}

// overHTTPS reports whether the client uses HTTPS, to this node or to a proxy. A client that lies about it only restricts its own cookies.
func overHTTPS(r *http.Request) bool {
	if r.TLS != nil {
		return true
	}
	first, _, _ := strings.Cut(r.Header.Get("X-Forwarded-Proto"), ",")
	return strings.EqualFold(strings.TrimSpace(first), "https")
}

func sessionOfHeader(text string, now int64) (*clientSession, *web.Problem) {
	s := &clientSession{byHeader: true, now: now}
	for _, item := range strings.Fields(text) {
		name, value, _ := strings.Cut(item, "=")
		if item != newSession && !s.take(name, value) {
			return nil, web.BadRequest(headerSession + " is " + newSession + " at first, and then the " + headerSession + " of the last answer as it came").About(headerSession)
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
	now := s.now
	if until == 1 {
		until = now + sessionSeconds
	}
	if until > now {
		s.Hears, s.until = max(s.Hears, h), min(max(s.until, until), now+sessionSeconds)
	}
	return err == nil
}

// state returns what the client has seen, or nil if the request has no session.
func (s *clientSession) state() *session.Session {
	if s == nil {
		return nil
	}
	return &s.Session
}

// answer tells the client what it has seen by this answer.
func (s *clientSession) answer(h http.Header, a session.Answer) {
	c := s.After(a)
	h["Cache-Control"] = []string{"private, no-cache"} // what one client has seen is nothing for a shared cache
	if s.byHeader {
		until := s.until
		if c.Hears != session.AsAsked {
			until = s.now + sessionSeconds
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
		if s.Regional { // the session forgets its oldest names, so it must know their order
			value += serialMark + strconv.FormatUint(s.serial+1, 36)
		}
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
