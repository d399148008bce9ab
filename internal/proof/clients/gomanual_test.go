package clients

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/dunlindb/dunlin/client"
)

// The recipes of docs/types.md.

func (r recipe) counter() {
	for range 2 {
		n, _, err := r.b.Add(r.ctx, "home", 5, client.Write{IdempotencyKey: "visit-17"})
		r.expect(n, err, 5)
	}
	n, _, err := r.b.Add(r.ctx, "home", -2, client.Write{})
	r.expect(n, err, 3)
}

func (r recipe) set() {
	r.ok(r.b.ChangeSet(r.ctx, "shoe", client.SetChange{Add: []string{"red", "old"}}, client.Write{}))
	r.ok(r.b.ChangeSet(r.ctx, "shoe", client.SetChange{Add: []string{"blue"}, Remove: []string{"old"}}, client.Write{}))
	tags, err := r.b.Elements(r.ctx, "shoe", client.Read{})
	r.expect(tags, err, "[blue red]")
}

func (r recipe) document() {
	r.ok(r.b.Patch(r.ctx, "ann", map[string]any{"name": "Ann", "fax": "123"}, client.Write{}))
	w, err := r.b.Patch(r.ctx, "ann", map[string]any{"fax": nil, "age": 31}, client.Write{ReturnBody: true})
	must(r.T, err)
	value, err := w.Object.Value()
	r.expect(string(value), err, `{"age":31,"name":"Ann"}`)
}

func (r recipe) rateLimiter() {
	var ends [3]time.Time
	for i := range ends {
		n, w, err := r.b.Add(r.ctx, "ann", 1, client.Write{TTL: time.Hour, KeepTTL: true})
		r.expect(n, err, i+1)
		ends[i] = w.Object.Siblings[0].Expires
	}
	r.expect(ends[2], nil, ends[0])
	retryAfter := time.Until(ends[2])
	r.expect(retryAfter.Round(time.Hour), nil, time.Hour)
}

func (r recipe) login() {
	r.ok(r.b.Put(r.ctx, "f3a9", []byte(`{"user":"ann"}`), client.Write{TTL: 10 * time.Minute}))
	end := r.expectValue("f3a9", `{"user":"ann"}`).Expires
	r.ok(r.b.Patch(r.ctx, "f3a9", map[string]any{"page": "/cart"}, client.Write{IfMatch: "*", KeepTTL: true}))
	r.expect(r.expectValue("f3a9", `{"page":"/cart","user":"ann"}`).Expires, nil, end)
	r.ok(r.b.Patch(r.ctx, "f3a9", struct{}{}, client.Write{IfMatch: "*"}))
	r.expect(r.expectValue("f3a9", `{"page":"/cart","user":"ann"}`).Expires.After(end), nil, true)
	r.ok(r.b.Delete(r.ctx, "f3a9", client.Write{}))
	r.expectError(errorOf(r.b.Patch(r.ctx, "f3a9", struct{}{}, client.Write{IfMatch: "*"})), client.ErrPrecondition)
}

// The recipes of docs/strong.md.

func (r recipe) transfer() {
	r.ok(r.b.Put(r.ctx, "ledger", []byte(`{"ann":100,"bob":20}`), client.Write{IfNoneMatch: "*"}))
	pay := func(old []client.Sibling) ([]byte, error) {
		var ledger map[string]int
		if err := json.Unmarshal(old[0].Value, &ledger); err != nil {
			return nil, err
		}
		return json.Marshal(map[string]int{"ann": ledger["ann"] - 5, "bob": ledger["bob"] + 5})
	}
	must(r.T, atOnce(6, func() error { return errorOf(r.b.Update(r.ctx, "ledger", pay, client.Write{Strong: true})) }))
	r.expectValue("ledger", `{"ann":70,"bob":50}`)
}

func (r recipe) stock() {
	r.ok(r.b.Put(r.ctx, "apples", []byte("5"), client.Write{IfNoneMatch: "*"}))
	left, _, err := r.b.Add(r.ctx, "apples", -3, client.Write{Min: new(int64(0))})
	r.expect(left, err, 2)
	buy, deliver := client.AddOp(r.bucket, "apples", -3), client.AddOp(r.bucket, "plums", 101)
	buy.Min, deliver.Max = new(int64(0)), new(int64(100))
	results, err := r.db.Batch(r.ctx, []client.Op{buy, deliver}, client.Batch{})
	must(r.T, err)
	r.expect([]int{results[0].Status, results[1].Status}, nil, "[412 412]")
}

func (r recipe) unknownOutcome() {
	lossy := newFront(r.T, r.db.Endpoints()[0], func(x exchange) { x.lose(func() {}) })
	once, err := client.New([]string{lossy.url}, client.Options{Tries: 1})
	must(r.T, err)
	defer once.Close()
	w, err := r.b.Put(r.ctx, "ledger", []byte("100"), client.Write{})
	must(r.T, err)
	opt := client.Write{IfMatch: w.ETag, IdempotencyKey: client.NewIdempotencyKey()}
	r.expectError(errorOf(once.Bucket(r.bucket).Put(r.ctx, "ledger", []byte("70"), opt)), client.ErrOutcomeUnknown)
	opt.Since = w.ETag
	r.ok(r.b.Put(r.ctx, "ledger", []byte("70"), opt))
	r.expectValue("ledger", "70")
}

// The recipes of docs/locks.md.

// underLock runs work in n goroutines, each under the same lock.
func (r recipe) underLock(n int, work func(*client.Lock) error) error {
	return atOnce(n, func() error {
		lock, err := r.b.Lock(r.ctx, "job", client.LockOptions{})
		if err != nil {
			return err
		}
		return errors.Join(work(lock), lock.Unlock(r.ctx))
	})
}

func (r recipe) fence() {
	var highest atomic.Uint64
	must(r.T, r.underLock(40, func(lock *client.Lock) error {
		if before := highest.Swap(lock.Fence()); before >= lock.Fence() {
			return fmt.Errorf("the fence %d follows %d", lock.Fence(), before)
		}
		return nil
	}))
}

func (r recipe) election() {
	for _, name := range []string{"ann", "bob"} {
		lock, err := r.b.Lock(r.ctx, "leader", client.LockOptions{Holder: name})
		must(r.T, err)
		r.expectError(errorOf(r.b.Lock(r.ctx, "leader", client.LockOptions{NoWait: true})), client.ErrLocked)
		leader, err := r.b.Holder(r.ctx, "leader")
		r.expect(leader, errors.Join(err, lock.Unlock(r.ctx)), client.Holder{Name: name, Fence: lock.Fence()})
	}
}

func (r recipe) oncePerPeriod() {
	var runs atomic.Int64
	period := "job@" + time.Now().UTC().Truncate(time.Hour).Format(time.RFC3339)
	err := r.underLock(3, func(lock *client.Lock) error {
		_, err := r.b.Put(lock.Context(), period, nil, client.Write{IfNoneMatch: "*", TTL: 25 * time.Hour})
		if errors.Is(err, client.ErrPrecondition) {
			return nil
		}
		runs.Add(1)
		return err
	})
	r.expect(runs.Load(), err, 1)
}

// The recipes of docs/modelling.md.

func (r recipe) putKeys(keys ...string) {
	for _, key := range keys {
		r.ok(r.b.Put(r.ctx, key, nil, client.Write{}))
	}
}

func (r recipe) listKeys(opt client.List) (keys []string) {
	page, err := r.b.List(r.ctx, opt)
	must(r.T, err)
	for _, e := range page.Entries {
		keys = append(keys, strings.TrimPrefix(e.Key, opt.Prefix))
	}
	return keys
}

func (r recipe) timeSeries() {
	r.putKeys("ann/22T09", "ann/23T09", "ann/24T09", "ann/25T09", "anna/26T09")
	r.expect(r.listKeys(client.List{Prefix: "ann/", Reverse: true, Limit: 2}), nil, "[25T09 24T09]")
	r.expect(r.listKeys(client.List{Prefix: "ann/", After: "ann/23", Before: "ann/25"}), nil, "[23T09 24T09]")
	deleted, err := r.b.DeleteRange(r.ctx, client.DeleteRange{Prefix: "ann/", Before: "ann/24"})
	r.expect(deleted, err, 2)
}

func (r recipe) index() {
	r.putKeys("oslo/ann", "porto/bob")
	users := r.db.Bucket("users")
	r.ok(users.Put(r.ctx, "ann", []byte(`{"city":"oslo"}`), client.Write{}))
	names := r.listKeys(client.List{Prefix: "oslo/"})
	r.expect(names, nil, "[ann]")
	var record struct{ City string }
	err := users.GetJSON(r.ctx, names[0], &record, client.Read{})
	r.expect(record.City, err, "oslo")
}

func (r recipe) largeSet() {
	r.putKeys("ann/bob", "ann/cy", "ann/dee")
	r.ok(r.b.Delete(r.ctx, "ann/cy", client.Write{}))
	r.expectError(errorOf(r.b.Get(r.ctx, "ann/cy", client.Read{})), client.ErrNotFound)
	r.expect(r.listKeys(client.List{Prefix: "ann/"}), nil, "[bob dee]")
}

// The recipes of docs/sessions.md.

func (r recipe) sessions() {
	ann, bob := client.NewSession(""), client.NewSession("")
	forAnn, forBob := r.db.WithSession(ann).Bucket(r.bucket), r.db.WithSession(bob).Bucket(r.bucket)
	r.ok(forAnn.Put(r.ctx, "comment", []byte("hello"), client.Write{}))
	cookie := ann.String()
	r.expect([]bool{cookie == "new", bob.String() == "new"}, nil, "[false true]")
	r.ok(r.db.WithSession(client.NewSession(cookie)).Bucket(r.bucket).Get(r.ctx, "comment", client.Read{}))
	r.ok(forBob.Put(r.ctx, "news", nil, client.Write{W: "all"}))
	r.ok(r.b.Get(r.ctx, "news", client.Read{MaxStaleness: time.Second}))
}

// The recipes of docs/changes.md.

// follow applies changes to a copy until it prints as want, and returns the cursor.
func (r recipe) follow(held map[string]string, opt client.Follow, want string) string {
	for page, err := range r.b.Changes(r.ctx, opt) {
		must(r.T, err)
		if page.Reset {
			clear(held)
		}
		for _, change := range page.Changes {
			if held[change.Key] = string(change.Value); change.Deleted {
				delete(held, change.Key)
			}
		}
		if opt.Cursor = page.Cursor; fmt.Sprint(held) == want {
			break
		}
	}
	return opt.Cursor
}

func (r recipe) copy() {
	held := map[string]string{}
	r.putKeys("a", "b")
	cursor := r.follow(held, client.Follow{}, "map[a: b:]")
	r.ok(r.b.Delete(r.ctx, "a", client.Write{}))
	r.ok(r.b.Put(r.ctx, "b", []byte("2"), client.Write{Replace: true}))
	r.follow(held, client.Follow{Cursor: cursor}, "map[b:2]")
}

func (r recipe) discovery() {
	held := map[string]string{}
	r.ok(r.b.Put(r.ctx, "api/one", []byte("one.example"), client.Write{TTL: time.Hour}))
	cursor := r.follow(held, client.Follow{Prefix: "api/"}, "map[api/one:one.example]")
	r.ok(r.b.Touch(r.ctx, "api/one", client.Write{TTL: time.Second}))
	r.follow(held, client.Follow{Prefix: "api/", Cursor: cursor}, "map[]")
}
