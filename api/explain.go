package api

import (
	"context"
	"encoding/hex"
	"net/http"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/coordinator"
	"github.com/dunlindb/dunlin/vclock"
)

// Explainer asks every member what it holds of a key.
type Explainer interface {
	Explain(ctx context.Context, bucket, key string) ([]coordinator.Explanation, error)
}

type heldJSON struct {
	Found    bool              `json:"found"`
	Damaged  bool              `json:"damaged,omitempty"`
	Behind   bool              `json:"behind,omitempty"`
	Digest   string            `json:"digest,omitempty"`
	Size     int               `json:"size"` // bytes of all values
	Deleted  bool              `json:"deleted"`
	Context  string            `json:"context,omitempty"`
	Clock    []string          `json:"clock,omitempty"` // the context's dots, readable
	Siblings []heldSiblingJSON `json:"siblings,omitempty"`
}

type heldSiblingJSON struct {
	Dot             string `json:"dot"`
	Size            int    `json:"size"`
	ContentType     string `json:"content_type,omitempty"`
	ContentEncoding string `json:"content_encoding,omitempty"`
	Modified        string `json:"modified"`
	Expires         string `json:"expires,omitempty"`
	Deleted         bool   `json:"deleted"`
}

// explain shows what each member holds of a key. It asks all members, without a quorum.
func (a *api) explain(w http.ResponseWriter, r *http.Request, q web.Query) *web.Problem {
	t, p := a.targetOf(r)
	if p != nil {
		return p
	}
	timeout, p := q.Timeout(a.opt.DefaultTimeout)
	if p != nil {
		return p
	}
	rec := recorderOf(w)
	if p := a.reserve(rec, r, a.deps.KV.ReadCost(t.Target)); p != nil {
		return p
	}
	ctx, cancel := a.timeouts.Working(rec.memory.working(r), timeout)
	defer cancel()
	all, err := a.deps.Explain.Explain(ctx, t.Bucket, t.Key)
	if err != nil {
		return a.failure(err, false)
	}
	type replica struct {
		Node   string    `json:"node"`
		ID     string    `json:"id"`
		Region string    `json:"region,omitempty"`
		Role   string    `json:"role"`
		Alive  bool      `json:"alive"`
		Error  string    `json:"error,omitempty"`
		Epoch  uint64    `json:"epoch"`
		Round  uint64    `json:"round"`
		Copy   *heldJSON `json:"copy,omitempty"`
		Hint   *heldJSON `json:"hint,omitempty"`
	}
	doc := struct {
		Bucket string `json:"bucket"`
		keyText
		Partition int `json:"partition"`
		// Agree: every primary was heard and holds the same.
		Agree    bool      `json:"agree"`
		Replicas []replica `json:"replicas"`
	}{Bucket: t.Bucket, keyText: textOfKey(t.Key), Partition: t.Ring.Partition(t.Bucket, t.Key), Agree: true}
	for _, x := range all {
		rep := replica{
			Node: a.nameOf(x.Node), ID: x.Node.String(), Region: x.Region, Role: x.Role, Alive: x.Alive, Error: x.Err, Epoch: x.Epoch, Round: x.Round,
		}
		if x.Err == "" && (x.Role == "primary" || x.Copy.Found) {
			rep.Copy = t.held(x.Copy)
		}
		if x.Hinted.Found {
			rep.Hint = t.held(x.Hinted)
		}
		if x.Role == "primary" && (x.Err != "" || x.Copy.Damaged || x.Copy.Digest != all[0].Copy.Digest) {
			doc.Agree = false
		}
		doc.Replicas = append(doc.Replicas, rep)
	}
	return web.WriteJSON(w, http.StatusOK, doc)
}

func (t target) held(h coordinator.Holding) *heldJSON {
	out := &heldJSON{Found: h.Found, Damaged: h.Damaged, Behind: h.Behind}
	if !h.Found || h.Object.IsZero() {
		return out
	}
	out.Digest = hex.EncodeToString(h.Digest[:])
	out.Context = vclock.Context{Vector: h.Object.Context}.Token(t.Scope())
	out.Deleted = true
	for _, d := range h.Object.Context {
		out.Clock = append(out.Clock, d.String())
	}
	for i, s := range h.Object.Siblings {
		x := heldSiblingJSON{
			Dot: s.Dot.String(), Size: h.Sizes[i], Deleted: s.Deleted,
			Modified: modified(s.Stamp), Expires: expires(&s),
		}
		x.ContentType, x.ContentEncoding = splitCoding(s.ContentType)
		out.Size += x.Size
		out.Deleted = out.Deleted && s.Deleted
		out.Siblings = append(out.Siblings, x)
	}
	return out
}
