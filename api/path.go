package api

import (
	"fmt"
	"net/http"
	"net/url"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/internal/kv"
)

// target is the bucket of a request, and the key where it has one, with one snapshot of what applies to them.
type target struct {
	kv.Target
	replicas
}

// keyOf reads the key of a path: everything after the bucket's slash, percent-decoded once.
func keyOf(r *http.Request) (string, *web.Problem) {
	key, err := url.PathUnescape(r.PathValue("key"))
	if err != nil {
		return "", web.BadParameter("key", "the path cannot be read: "+err.Error())
	}
	return key, checkKey(key)
}

func checkKey(key string) *web.Problem {
	if key == "" {
		return web.BadParameter("key", "no key is named; GET /kv/{bucket} lists those that there are")
	}
	if len(key) > MaxKey {
		return web.BadParameter("key", fmt.Sprintf("a key of %d bytes; use at most %d", len(key), MaxKey))
	}
	return nil
}

// target puts together what applies to a key.
func (a *api) target(bucket, key string) (target, *web.Problem) {
	t := target{Target: kv.Target{Bucket: bucket, Key: key, Props: a.deps.Buckets.Get(bucket)}}
	e := a.deps.Cluster.Epochs()
	if e == nil {
		return t, web.NewProblem(http.StatusServiceUnavailable, "not-ready", "no layout is known yet")
	}
	t.Ring, t.replicas = e.Reading(), replicasOf(e, bucket, a.deps.Self)
	if t.Strong = e.Base().Strong(bucket); t.Strong {
		t.Props = t.Props.OfStrong()
	} else if e.Newest().Strong(bucket) {
		return t, web.NewProblem(http.StatusServiceUnavailable, "not-ready", "the bucket is becoming strong, which needs every member; /cluster/transfers shows whom it waits for")
	}
	return t, nil
}

// targetOf reads bucket and key of a path.
func (a *api) targetOf(r *http.Request) (target, *web.Problem) {
	bucket, p := web.BucketOf(r)
	if p != nil {
		return target{}, p
	}
	key, p := keyOf(r)
	if p != nil {
		return target{}, p
	}
	return a.target(bucket, key)
}
