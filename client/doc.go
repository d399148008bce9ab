// Package client is the Go client of Dunlin's HTTP interface.
//
//	c, err := client.New([]string{"http://127.0.0.1:8001", "http://127.0.0.1:8002"}, client.Options{})
//	carts := c.Bucket("carts")
//	_, err = carts.Put(ctx, "alice", []byte("3 apples"), client.Write{})
//	obj, err := carts.Get(ctx, "alice", client.Read{})
//	value, err := obj.Value() // ErrSiblings when concurrent writes both survived
//
// To replace what was read, send its context back:
//
//	_, err = carts.Put(ctx, "alice", merged, client.Write{Context: obj.Context})
//
// Bucket.Update does both, and merges the values of concurrent writes.
//
// In a bucket with a type, the nodes merge: see Bucket.Add for counters, Bucket.ChangeSet
// for sets, and Bucket.Patch for JSON documents.
//
// In a strong bucket, Bucket.Update is a compare-and-set, Bucket.Add keeps bounds,
// and Bucket.Lock takes a lock.
//
// Any node answers any request, so give the client several. It spreads requests
// over them and outlasts one that is killed, frozen or cut off from its peers: it
// probes a node that keeps a request waiting, repeats the request at another
// node, and avoids the first until it passes a probe. A write is only repeated
// under an Idempotency-Key, which the client makes once per write, so that a
// repetition has no second effect while the key remembers the request: for an
// hour, or 64 later requests. The error of a write that may have taken effect
// matches ErrOutcomeUnknown.
//
// A call whose context has no deadline fails if no answer has begun within 30 s,
// plus its Wait and Timeout. DESIGN.md has the rules.
//
// Any number of goroutines may call at once. Calls beyond Options.MaxCalls wait,
// and their 30 s begin afterwards. They fail unsent if no call gets an answer for
// 30 s. The deadline of a context includes the wait.
//
// The package knows HTTP only: nothing of rings, clocks or membership, and a
// context is opaque to it. A Client is safe for concurrent use. Its only
// goroutines beyond a call are probes, which end within a second or with Close.
// A held Lock owns one.
package client
