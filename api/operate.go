package api

import (
	"context"
	"fmt"
	"net/http"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/coordinator"
)

// operate does one operation of the batch r. It recovers from panics, since operations run outside of the handler's goroutine.
func (a *api) operate(r *http.Request, o operation, q web.Query) (res resultJSON) {
	defer func() {
		if v := recover(); v != nil {
			p := a.panicked("an operation of a batch panicked", v, "op", o.op)
			p.Outcome = coordinator.Indeterminate
			res = failed(p)
		}
		a.counted(o.op, res)
		a.auditOperation(r, o, res.Status)
	}()
	if p := a.judge(r, o.needs(), o.bucket); p != nil {
		return refused(p)
	}
	t, p := a.target(o.bucket, o.key)
	if p != nil {
		return refused(p)
	}
	if q, p = t.lineQuery(q); p != nil {
		return refused(p)
	}
	if o.op == "get" {
		if len(o.params) > 0 {
			return failed(web.BadParameter(o.params[0].Name, "a get has no "+o.params[0].Name))
		}
		if o.value != nil {
			return failed(web.BadParameter("value", "a get has no value"))
		}
		return a.operateGet(r.Context(), t, q)
	}
	wr, p := a.writeOfOperation(o, t, q)
	if p != nil {
		return refused(p)
	}
	return a.operateWrite(r.Context(), wr)
}

func (a *api) operateGet(ctx context.Context, t target, q web.Query) resultJSON {
	c, p := a.reading(q, t.Props, t.replicas)
	if p != nil {
		return failed(p)
	}
	s, p := a.read(ctx, t, c)
	if p != nil {
		return failed(p)
	}
	res := s.json()
	switch len(s.Live) {
	case 0:
		res.Problem = absent(s)
		res.Status = res.Problem.Status
	case 1:
		res.Status = http.StatusOK
	default:
		res.Status = http.StatusMultipleChoices
	}
	return res
}

func (a *api) operateWrite(ctx context.Context, wr write) resultJSON {
	out, p := a.write(ctx, wr)
	if p != nil {
		res := failed(p)
		if p.Siblings > 1 {
			res.SiblingCount = p.Siblings
		}
		return res
	}
	res := out.bare()
	res.Status = http.StatusNoContent
	if wr.ReturnBody && !wr.Delete && out.Found() {
		res = out.json()
		res.Status = http.StatusOK
		if len(out.Live) > 1 {
			res.Status = http.StatusMultipleChoices
		}
	}
	res.Repeated = out.Repeated
	return res
}

// writeOfOperation makes a checked write of a line.
func (a *api) writeOfOperation(o operation, t target, q web.Query) (wr write, p *web.Problem) {
	if wr, p = a.newWrite(t, append(o.params, q...)); p != nil {
		return wr, p
	}
	if _, own := o.params.Get("since"); !own && o.idempotency == nil {
		wr.Since = nil // that of the URL is for the lines that have an idempotency_key
	}
	wr.inBatch, wr.Delete = true, o.op == "delete"
	if o.idempotency != nil {
		wr.IdempotencyKey = *o.idempotency
		if p := checkIdempotencyKey(wr.IdempotencyKey); p != nil {
			return wr, p
		}
	}
	if o.context != "" {
		if p := wr.takeContext(o.context); p != nil {
			return wr, p
		}
	}
	if wr.Delete {
		if o.value != nil {
			return wr, web.BadParameter("value", "a delete has no value")
		}
		if o.expires != nil {
			return wr, web.BadParameter("expires", "a delete does not expire")
		}
		return wr, nil
	}
	if o.expires != nil {
		if wr.Expiry, p = parseExpires(*o.expires, a.deps.Now()); p != nil {
			return wr, p
		}
	}
	if o.op == "change" {
		p = wr.takeChange(o)
		return wr, p
	}
	if o.value == nil {
		return wr, web.BadParameter("value", "a put has a value, which may be empty")
	}
	value, p := decodeText("value", *o.value, o.encoding)
	if p != nil {
		return wr, p
	}
	if len(value) > a.opt.MaxValue {
		return wr, web.NewProblem(http.StatusRequestEntityTooLarge, "too-large", fmt.Sprintf("a value may have up to %d bytes", a.opt.MaxValue))
	}
	wr.Value = value
	p = wr.takeContentType(o.contentType, o.coding)
	return wr, p
}
