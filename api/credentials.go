package api

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"strings"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/catalog/access"
)

// right is what a client needs for a route. The zero value is no decision: nobody has it, on no node.
type right struct {
	to    scope
	least access.Right
}

// scope says to what a client needs its right.
type scope uint8

const (
	undecided  scope = iota
	toNothing        // the route needs no credentials
	toBeUser         // credentials of any user are enough
	toEachPart       // as toBeUser; the handler judges each bucket that the request or the answer names
	toBucket         // the bucket in the path
	toCluster        // all buckets
	toUsers          // as toCluster. Credentials are needed on all nodes: who may use an open one must not stay when it is closed
)

// sender is the client of a request, as far as this node knows it.
type sender struct {
	access.Caller
	// anonymous clients gave no credentials, and the node asks for none: they may do what their request says.
	anonymous bool
}

// name is how a refusal names the sender.
func (c sender) name() string {
	if c.Operator {
		return "the operator"
	}
	return "user " + c.User
}

// must refuses what the sender has no right to. The refusal is the same whatever the bucket holds, and whether it exists.
func (c sender) must(least access.Right, bucket string) *web.Problem {
	if c.anonymous || c.May(least, bucket) {
		return nil
	}
	what := "bucket " + bucket
	if bucket == access.Everything {
		what = "all buckets (*)"
	}
	return web.NewProblem(http.StatusForbidden, "forbidden", fmt.Sprintf("this needs the right %s to %s, which %s does not have", least, what, c.name()))
}

// permit refuses a request without the right that its route needs. It leaves the sender in rec.
func (a *api) permit(rt *route, rec *recorder, r *http.Request) (p *web.Problem) {
	if rt.right.to == toNothing {
		return nil
	}
	if rec.sender, p = a.identify(r); p != nil {
		return p
	}
	if rec.sender.anonymous {
		a.noteStranger(rt, r)
	}
	switch rt.right.to {
	case toBeUser, toEachPart:
		return nil
	case toBucket:
		if rec.sender.anonymous {
			return nil
		}
		bucket, p := web.BucketOf(r)
		if p != nil {
			return p
		}
		return rec.sender.must(rt.right.least, bucket)
	case toCluster:
		return rec.sender.must(rt.right.least, access.Everything)
	case toUsers:
		if rec.sender.anonymous {
			const detail = "this needs credentials on every node: those of an admin of all buckets, or of the operator, who has the nodes' --secret"
			return unauthenticated(detail).Because(client.CauseNoCredentials)
		}
		return rec.sender.must(rt.right.least, access.Everything)
	}
	return web.NewProblem(http.StatusForbidden, "forbidden", "nobody has a right to "+rt.method+" "+rt.path)
}

// refusal is what a client without a right gets. A node that is not ready may not have heard yet of the client's token, or of its right: then the
// client is to ask another node, or again.
func (a *api) refusal(r *http.Request, p *web.Problem) *web.Problem {
	known := strings.HasPrefix(credentialOf(r.Header), access.Prefix) || r.TLS != nil && len(r.TLS.VerifiedChains) > 0
	if !known || !isRefusal(p.Status) || a.deps.Cluster.Ready() == nil {
		return p
	}
	return notReadyForStrangers()
}

// notReadyForStrangers has no reason, which may name nodes.
func notReadyForStrangers() *web.Problem {
	return web.NewProblem(http.StatusServiceUnavailable, "not-ready", "not ready: the reason is only for clients with credentials")
}

// RequireCredentials has the node refuse clients without credentials from now on.
func (h *Handler) RequireCredentials() { h.api.required.Store(true) }

// exposed is a warning, if this node asks for no credentials and nobody has decided so.
func (a *api) exposed() string {
	if a.required.Load() {
		return ""
	}
	return a.opt.Exposed
}

// judge refuses a request that is not allowed to do something with a bucket. It looks at the credentials anew, so that a revocation
// ends a long request, too: a batch, or a change whose body comes slowly.
func (a *api) judge(r *http.Request, least access.Right, bucket string) *web.Problem {
	c, p := a.identify(r)
	if p != nil {
		return p
	}
	return c.must(least, bucket)
}

// identify finds out who sent a request. Credentials count on open nodes, too, so that a client that was given a token notices what it
// lacks before all nodes ask for one. With a problem, the sender is named as far as it is known, and has no rights.
func (a *api) identify(r *http.Request) (sender, *web.Problem) {
	// Others are meant for a proxy, or come from one.
	if credential := credentialOf(r.Header); strings.HasPrefix(credential, access.Prefix) {
		c, err := a.deps.Access.Identify(credential)
		if err != nil {
			p := unauthenticated(err.Error())
			p.BadToken = true
			return sender{Caller: c}, p
		}
		return sender{Caller: c}, nil
	}
	reason, named := "this node needs credentials: send a token of the cluster as Authorization: Bearer dnl_…", access.Caller{}
	cause := client.CauseNoCredentials
	if r.TLS != nil && len(r.TLS.VerifiedChains) > 0 {
		c, err := a.deps.Access.IdentifyName(r.TLS.VerifiedChains[0][0].Subject.CommonName)
		if err == nil {
			return sender{Caller: c}, nil
		}
		reason, named, cause = err.Error(), c, ""
	}
	if a.required.Load() {
		return sender{Caller: named}, unauthenticated(reason).Because(cause)
	}
	return sender{anonymous: true}, nil
}

func unauthenticated(detail string) *web.Problem {
	return web.NewProblem(http.StatusUnauthorized, "unauthenticated", detail)
}

// credentialOf returns what an Authorization header proves its sender by: the token of Bearer, or the password of Basic. It is empty
// if there is none, or more than one header.
func credentialOf(h http.Header) string {
	values := h["Authorization"]
	if len(values) != 1 {
		return ""
	}
	scheme, rest, _ := strings.Cut(values[0], " ")
	rest = strings.TrimSpace(rest)
	switch {
	case strings.EqualFold(scheme, "Bearer"):
		return rest
	case strings.EqualFold(scheme, "Basic"):
		text, _ := base64.StdEncoding.DecodeString(rest) // what is no base64 has no password
		_, password, _ := strings.Cut(string(text), ":")
		return password
	}
	return ""
}
