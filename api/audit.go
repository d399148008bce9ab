package api

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/internal/catalog/access"
)

// What the audit log has besides refusals. Each includes those before.
const (
	AuditChanges = "changes" // of users, members and buckets, and repairs
	AuditWrites  = "writes"  // of keys
	AuditAll     = "all"     // reads
)

// refusalsPerSecond bounds the lines that clients without rights can cause. Further refusals are counted in the next line.
const refusalsPerSecond = 10

// maxLogged is the length of a path above which the log has the pattern of the route instead.
const maxLogged = 256

// audits reports whether a request that needs this right is logged when it is done.
func (a *api) audits(needed access.Right, write bool) bool {
	switch a.opt.Audit {
	case AuditAll:
		return true
	case AuditWrites:
		return write
	}
	return write && needed == access.Admin
}

func isRefusal(status int) bool {
	return status == http.StatusUnauthorized || status == http.StatusForbidden
}

// audit logs who has sent a request, and what became of it.
func (a *api) audit(rt *route, c sender, r *http.Request, status int) {
	write := writes(rt.method)
	ofMany := write && rt.right.to == toEachPart // the operations of a batch have lines of their own
	if !isRefusal(status) && (rt.right.to == toNothing || ofMany || !a.audits(rt.right.least, write)) {
		return
	}
	request := r.URL.EscapedPath()
	bucket, badBucket := web.BucketOf(r)
	// Readers of the log may have no right to a key. An invalid bucket may be a bucket and a key that were escaped together.
	mayHaveKey := strings.Contains(rt.path, "{key}") || strings.Contains(rt.path, "{bucket}") && badBucket != nil
	hasToken := strings.Contains(r.URL.Path, access.Prefix) // some clients revoke a token by itself, not by its id
	if mayHaveKey || hasToken || len(request) > maxLogged {
		request = rt.path
	}
	what := []slog.Attr{slog.String("request", rt.method+" "+request)}
	if badBucket == nil && !strings.Contains(bucket, access.Prefix) {
		what = append(what, slog.String("bucket", bucket))
	}
	if !a.answersHost(r) {
		what = append(what, slog.String("untrusted_host", web.Shorten(r.Host)))
	}
	a.record(c, r, status, what...)
}

// auditOperation is audit for an operation of a batch.
func (a *api) auditOperation(r *http.Request, o operation, status int) {
	if !isRefusal(status) && !a.audits(o.needs(), o.op != "get") {
		return
	}
	c, _ := a.identify(r) // as far as the sender is known
	a.record(c, r, status, slog.String("request", "POST /batch"), slog.String("operation", o.op), slog.String("bucket", o.bucket))
}

func (a *api) record(c sender, r *http.Request, status int, what ...slog.Attr) {
	text := "request done"
	attrs := append([]slog.Attr{slog.String("op", "audit")}, what...)
	if isRefusal(status) {
		text = "request refused"
		ok, unlogged := a.refusals.next(time.Now())
		if !ok {
			return
		}
		if unlogged > 0 {
			attrs = append(attrs, slog.Int("not_logged", unlogged))
		}
	}
	user := c.User
	if c.Operator {
		user = "(operator)"
	}
	attrs = append(attrs, slog.Int("status", status), slog.String("user", user), slog.String("token", c.Token), slog.String("address", r.RemoteAddr))
	a.logAudit(text, attrs...)
}

// logAudit adds a line to the audit log, which is there whatever the level of the log is.
func (a *api) logAudit(text string, attrs ...slog.Attr) {
	line := slog.NewRecord(time.Now(), slog.LevelInfo, text, 0)
	line.AddAttrs(attrs...)
	_ = a.log.Handler().Handle(context.Background(), line) // a log that takes no more stops no requests
}

// rate allows some events in each second, and counts the others.
type rate struct {
	perSecond int

	mu      sync.Mutex
	began   time.Time // the present second
	allowed int       // since then
	denied  int       // since the last event that was allowed
}

// next reports whether an event is allowed, and how many were not since the last one that was.
func (r *rate) next(now time.Time) (ok bool, denied int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if now.Sub(r.began) >= time.Second {
		r.began, r.allowed = now, 0
	}
	if r.allowed == r.perSecond {
		r.denied++
		return false, 0
	}
	r.allowed++
	denied, r.denied = r.denied, 0
	return true, denied
}

const (
	// strangersFor is how long a client that gives no credentials is remembered, so that it is not logged again.
	strangersFor = 10 * time.Minute
	maxStrangers = 1000
)

// strangers are the clients that gave no credentials lately.
type strangers struct {
	mu    sync.Mutex
	began time.Time
	seen  map[stranger]struct{}
}

type stranger struct {
	host  string
	route *route
}

// isNew reports whether a client is not remembered yet, and remembers it. While too many are remembered, none is new.
func (s *strangers) isNew(client stranger, now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.seen == nil || now.Sub(s.began) >= strangersFor {
		s.began, s.seen = now, map[stranger]struct{}{}
	}
	if _, known := s.seen[client]; known || len(s.seen) == maxStrangers {
		return false
	}
	s.seen[client] = struct{}{}
	return true
}

// noteStranger counts a request without credentials. Where there are users, the operator means to require credentials soon, and
// wants to know who has none yet.
func (a *api) noteStranger(rt *route, r *http.Request) {
	a.metrics.anonymous.Inc()
	if !a.deps.Access.HasUsers() {
		return
	}
	host, _, err := net.SplitHostPort(r.RemoteAddr)
	if err != nil {
		host = r.RemoteAddr
	}
	if a.strangers.isNew(stranger{host, rt}, time.Now()) {
		a.logAudit("a client gives no credentials, and will be refused with --access required",
			slog.String("op", "audit"), slog.String("address", host), slog.String("request", rt.method+" "+rt.path))
	}
}
