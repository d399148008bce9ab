package api

import (
	"context"
	"net/http"
	"slices"
	"strconv"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/internal/kv"
	"github.com/dunlindb/dunlin/ring"
)

// get answers GET and HEAD of a key. net/http leaves out the body of a HEAD.
func (a *api) get(w http.ResponseWriter, r *http.Request, q web.Query) *web.Problem {
	t, p := a.targetOf(r)
	if p != nil {
		return p
	}
	if q, p = t.checkKind(w.Header(), q); p != nil {
		return p
	}
	c, p := a.reading(q, t.Props, t.replicas)
	if p != nil {
		return p
	}
	if c.session, p = t.sessionOf(r, q, a.deps.SessionNow); p != nil {
		return p
	}
	if c.chosen {
		if !a.seesPrimaries(t) {
			c.R = t.MeetingAll()
		}
		w.Header().Set(headerR, strconv.Itoa(c.R.Count))
	}
	cond, p := conditionsOf(r.Header)
	if p != nil {
		return p
	}
	wait, p := waitOf(q)
	if p != nil {
		return p
	}
	s, p := a.readReserved(recorderOf(w), r, t, c)
	if p != nil {
		return p
	}
	if wait > 0 && cond.holdsBack(s, r) {
		s.Result = s.WithoutValues()
		return a.await(recorderOf(w), r, waiting{t, c, cond, s, wait})
	}
	return s.answerRead(w, r, cond)
}

// answerRead answers a GET with the result of a read.
func (s shown) answerRead(w http.ResponseWriter, r *http.Request, cond conditions) *web.Problem {
	w.Header()["Vary"] = byAccept
	f := s.form(r)
	if !s.Found() { // conditions do not matter then (RFC 9110, 13.2.1)
		s.headers(w.Header())
		p := absent(s)
		if f == asObject {
			o := s.object()
			p.Extend("context", o.Context)
			p.Extend("values", o.Values)
		}
		return p
	}
	plain := f == asItIs && len(s.Live) == 1
	if plain && r.Header["Accept-Encoding"] != nil {
		if _, coding := mediaOf(&s.Live[0]); !readable(r.Header, coding) {
			return s.refuse(unreadable(coding))
		}
	}
	if p := cond.checkRead(s.View); p != nil {
		return s.refuse(p)
	}
	if tag := s.Version + string(f); !cond.isNews(s, tag) {
		if !cond.noneMatch.names(tag) {
			s.Token = "" // a date, or *, does not show that the client has this value
		}
		s.headers(w.Header())
		s.validators(w.Header(), f)
		w.WriteHeader(http.StatusNotModified)
		return nil
	}
	if plain {
		w.Header()["Accept-Ranges"] = inBytes
	}
	if plain && wantsRange(r) {
		s.valueHeaders(w.Header())
		return writeRange(w, r, s.Live[0].Value)
	}
	s.write(w, r, http.StatusOK)
	return nil
}

// read does a checked read, of a single request or of a line of a batch.
func (a *api) read(ctx context.Context, t target, c reading) (shown, *web.Problem) {
	ctx, cancel := a.timeouts.Working(ctx, c.timeout)
	defer cancel()
	c.Session, c.Trace = c.session.state(), traceOf(ctx)
	res, err := a.deps.KV.Read(ctx, kv.Read{Target: t.Target, ReadOptions: c.ReadOptions})
	if err != nil {
		return shown{}, a.failure(err, false)
	}
	return a.show(res, c.session), nil
}

// seesPrimaries reports whether all primaries of a key seem to be alive. Another one may be cut off from this node and go on writing, and no
// forecast tells when such a write arrives.
func (a *api) seesPrimaries(t target) bool {
	return !slices.ContainsFunc(t.Ring.Primaries(t.Ring.Partition(t.Bucket, t.Key)), func(id ring.NodeID) bool {
		return id != a.deps.Self && !a.deps.Cluster.Alive(id)
	})
}

func absent(s shown) *web.Problem {
	if s.Context.IsZero() {
		return web.NewProblem(http.StatusNotFound, "absent", "the key has no value")
	}
	return web.NewProblem(http.StatusNotFound, "absent", "the key was deleted, or has expired")
}

// refuse adds to p what the read has shown of the key. It leaves out the context: with that, the client could overwrite values that
// it has not seen.
func (s shown) refuse(p *web.Problem) *web.Problem {
	p.Acks, p.Siblings = acks(s.Acks, s.N), len(s.Live)
	return p
}
