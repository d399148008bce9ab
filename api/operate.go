package api

import (
	"fmt"
	"net/http"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/internal/peer"
)

// operate does one operation of the batch r. It recovers from panics, since operations run outside of the handler's goroutine.
func (a *api) operate(r *http.Request, o *operation, q web.Query) (res resultJSON) {
	defer func() {
		if v := recover(); v != nil {
			res = a.operationPanicked(v, o)
		}
		a.operated(r, o, res)
	}()
	if o.claim == nil {
		o.claim = new(a.budget.Claim(nil))
		o.claim.SetOwner(o.bucket)
		defer o.claim.Release()
	}
	if o.op == "get" {
		return resultOfGet(a.readOperation(r, o, q))
	}
	wr, p := a.checkWrite(r, o, q)
	if p != nil {
		return refused(p)
	}
	need := a.deps.KV.WriteCost(&wr.Write, len(wr.Value))
	if p := a.reserveMore(r, o, need); p != nil {
		return refused(p)
	}
	write := func() (shown, *web.Problem) { return a.write(r.Context(), wr) }
	return wr.result(a.operateInTurn(r, o, a.workOn(wr.Target, wr.W, need), write))
}

// readOperation does a get. Like readReserved, it reads again if it has to wait for the memory of the values.
func (a *api) readOperation(r *http.Request, o *operation, q web.Query) (shown, *web.Problem) {
	t, c, p := a.checkGet(r, o, q)
	if p != nil {
		return shown{}, p
	}
	for need := a.deps.KV.ReadCost(t.Target); ; {
		if p := a.reserveMore(r, o, need); p != nil {
			return shown{}, p
		}
		s, p := a.operateInTurn(r, o, a.workOn(t.Target, c.R, need), func() (shown, *web.Problem) { return a.read(r.Context(), t, c) })
		if need = s.Bytes; o.tryReserve(need) {
			return s, p
		}
	}
}

// operationPanicked logs a panic, and returns the result of the operation that it has ended.
func (a *api) operationPanicked(v any, o *operation) resultJSON {
	p := a.panicked("an operation of a batch panicked", v, "op", o.op)
	p.Outcome = peer.Indeterminate
	return failed(p)
}

// operated notes an operation in the metrics, the audit log and /cluster/top.
func (a *api) operated(r *http.Request, o *operation, res resultJSON) {
	a.counted(o.op, res)
	a.auditOperation(r, *o, res.Status)
	a.weighOperation(r, o, &res)
}

// targetOfOperation checks the client's right to an operation. It returns the key, and the parameters that apply to its bucket.
func (a *api) targetOfOperation(r *http.Request, o *operation, q web.Query) (t target, _ web.Query, p *web.Problem) {
	if p = a.judge(r, o.needs(), o.bucket); p != nil {
		return t, nil, p
	}
	if t, p = a.target(o.bucket, o.key); p != nil {
		return t, nil, p
	}
	q, p = t.queryForKind(q)
	return t, q, p
}

// checkGet makes a read of a line, if the client may do it.
func (a *api) checkGet(r *http.Request, o *operation, q web.Query) (t target, c reading, p *web.Problem) {
	switch t, q, p = a.targetOfOperation(r, o, q); {
	case p != nil:
		p = p.NothingStored()
	case len(o.params) > 0:
		p = web.BadParameter(o.params[0].Name, "a get has no "+o.params[0].Name)
	case o.value != nil:
		p = web.BadParameter("value", "a get has no value")
	default:
		c, p = a.reading(q, t.Props, t.replicas)
	}
	return t, c, p
}

// checkWrite makes a write of a line, if the client may do it.
func (a *api) checkWrite(r *http.Request, o *operation, q web.Query) (write, *web.Problem) {
	t, q, p := a.targetOfOperation(r, o, q)
	if p != nil {
		return write{}, p
	}
	wr, p := a.writeOfOperation(*o, t, q)
	if p != nil {
		return wr, p
	}
	return wr, a.judgeRestoring(r, wr)
}

func resultOfGet(s shown, p *web.Problem) resultJSON {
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

// result returns the line that answers the write.
func (wr *write) result(out shown, p *web.Problem) resultJSON {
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
	if o.op != "put" { // as in single requests
		wr.NoType, wr.Oversize = false, false
	}
	if o.idempotency != nil {
		wr.IdempotencyKey = *o.idempotency
		if p := checkIdempotencyKey(wr.IdempotencyKey); p != nil {
			return wr, p
		}
	}
	if o.noneMatch != nil {
		wr.Conditions = conditions{noneMatch: etags{any: true}}.rules()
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
