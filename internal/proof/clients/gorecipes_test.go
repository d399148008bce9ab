package clients

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/dunlindb/dunlin/client"
)

// Each recipe of the manual works with the Go client alone, from the setup of its bucket on.
func TestGoRecipes(t *testing.T) {
	require(t)
	db, err := client.New(newPlainCluster(t).urls, client.Options{})
	must(t, err)
	defer db.Close()
	for _, x := range []struct {
		name string
		kind client.Properties
		run  func(recipe)
	}{
		{"counter", bucketProperties["counter"], recipe.counter},
		{"set", bucketProperties["set"], recipe.set},
		{"document", bucketProperties["document"], recipe.document},
		{"rate-limiter", bucketProperties["counter"], recipe.rateLimiter},
		{"login", client.Properties{"type": "document", "ttl": "30m"}, recipe.login},
		{"transfer", bucketProperties["strong"], recipe.transfer},
		{"stock", bucketProperties["strong"], recipe.stock},
		{"unknown-outcome", bucketProperties["strong"], recipe.unknownOutcome},
		{"fence", bucketProperties["strong"], recipe.fence},
		{"election", bucketProperties["strong"], recipe.election},
		{"once-per-period", bucketProperties["strong"], recipe.oncePerPeriod},
		{"time-series", client.Properties{"conflict": "lww"}, recipe.timeSeries},
		{"index", client.Properties{"conflict": "lww"}, recipe.index},
		{"large-set", client.Properties{"conflict": "lww"}, recipe.largeSet},
		{"sessions", client.Properties{"r": 1, "w": 1}, recipe.sessions},
		{"copy", bucketProperties["feed"], recipe.copy},
		{"discovery", client.Properties{"changes": "2h", "conflict": "lww"}, recipe.discovery},
		{"expiry-plain", client.Properties{"ttl": "5m"}, keepsExpiry("1", "2")},
		{"expiry-lww", client.Properties{"conflict": "lww"}, keepsExpiry("1", "2")},
		{"expiry-strong", bucketProperties["strong"], keepsExpiry("1", "2")},
		{"expiry-counter", bucketProperties["counter"], keepsExpiry("1", "2")},
		{"expiry-set", bucketProperties["set"], keepsExpiry(`["a"]`, `["b"]`)},
		{"expiry-document", bucketProperties["document"], keepsExpiry(`{"a":1}`, `{"b":2}`)},
		{"expiry-siblings", client.Properties{"conflict": "siblings"}, recipe.expiringSiblings},
	} {
		t.Run(x.name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			r := recipe{t, ctx, db, db.Bucket(x.name), x.name}
			must(t, atOnce(3, func() error { return errorOf(r.b.Configure(ctx, x.kind)) })) // as several instances do when they start
			x.run(r)
			properties, err := r.b.Configure(ctx, x.kind)
			r.expect(properties["bucket"], err, x.name)
		})
	}
}

// recipe is one test with a bucket of its own.
type recipe struct {
	*testing.T
	ctx    context.Context
	db     *client.Client
	b      *client.Bucket
	bucket string
}

func errorOf(_ any, err error) error { return err }

// atOnce makes n calls at the same time, and returns the first error.
func atOnce(n int, call func() error) error {
	var calls errgroup.Group
	for range n {
		calls.Go(call)
	}
	return calls.Wait()
}

func (r recipe) ok(_ any, err error) {
	r.Helper()
	must(r.T, err)
}

// expect compares the printed forms of got and want.
func (r recipe) expect(got any, err error, want any) {
	r.Helper()
	if err != nil || fmt.Sprint(got) != fmt.Sprint(want) {
		r.Fatalf("got %v, want %v: %v", got, want, err)
	}
}

func (r recipe) expectError(err, want error) {
	r.Helper()
	if !errors.Is(err, want) {
		r.Fatalf("the error is %v, want %v", err, want)
	}
}

// expectValue checks the only value of a key, and returns it.
func (r recipe) expectValue(key, want string) client.Sibling {
	r.Helper()
	o, err := r.b.Get(r.ctx, key, client.Read{})
	must(r.T, err)
	value, err := o.Value()
	r.expect(string(value), err, want)
	return o.Siblings[0]
}

func mergeTo(text string) func([]client.Sibling) ([]byte, error) {
	return func([]client.Sibling) ([]byte, error) { return []byte(text), nil }
}

// keepsExpiry checks that Update changes only the value, and Touch only the expiry.
func keepsExpiry(first, second string) func(recipe) {
	return func(r recipe) {
		found, err := r.b.Touch(r.ctx, "k", client.Write{TTL: time.Hour})
		r.expect(found, err, false)
		r.ok(r.b.Update(r.ctx, "k", mergeTo(first), client.Write{KeepTTL: true, TTL: time.Hour, ContentType: "application/json"}))
		before := r.expectValue("k", first)
		r.expect(time.Until(before.Expires).Round(time.Hour), nil, time.Hour)
		r.ok(r.b.Update(r.ctx, "k", mergeTo(second), client.Write{KeepTTL: true, TTL: 9 * time.Hour}))
		r.expect(r.expectValue("k", second).Expires, nil, before.Expires)
		found, err = r.b.Touch(r.ctx, "k", client.Write{TTL: 3 * time.Hour})
		r.expect(found, err, true)
		after := r.expectValue("k", second)
		r.expect(time.Until(after.Expires).Round(time.Hour), nil, 3*time.Hour)
		r.expect(after.ContentType, nil, before.ContentType)
	}
}

func (r recipe) expiringSiblings() {
	for _, ttl := range []time.Duration{2 * time.Hour, time.Hour} {
		r.ok(r.b.Put(r.ctx, "k", []byte(ttl.String()), client.Write{TTL: ttl, ContentEncoding: "br"}))
	}
	r.expectError(errorOf(r.b.Touch(r.ctx, "k", client.Write{})), client.ErrSiblings)
	opt := client.Write{KeepTTL: true, KeepEncoding: true, ReturnBody: true}
	w, err := r.db.WithSession(client.NewSession("")).Bucket(r.bucket).Update(r.ctx, "k", mergeTo("\xff"), opt)
	must(r.T, err)
	r.expect(w.Object.Siblings[0].Value, nil, []byte{0xff})
	opt.IfMatch = w.ETag
	r.ok(r.b.Update(r.ctx, "k", mergeTo("second"), opt))
	r.expectError(errorOf(r.b.Update(r.ctx, "k", mergeTo("third"), opt)), client.ErrPrecondition)
	v := r.expectValue("k", "second")
	r.expect([]any{v.ContentEncoding, time.Until(v.Expires).Round(time.Hour)}, nil, "[br 2h0m0s]")
}
