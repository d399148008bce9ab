package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dunlindb/dunlin/client"
)

const (
	sessionTTL    = time.Minute
	sessionPause  = 5 * time.Second   // between a write and its read
	sessionPuts   = 4                 // the first one creates the session, the others renew it
	sessionWrites = sessionPuts + 0.5 // every second session is deleted
	errorsShown   = 20                // of each kind; later ones are only counted
)

var errWrongRead = errors.New("wrong read")

// sessionBucket is the part of client.Bucket that sessions use.
type sessionBucket interface {
	Get(context.Context, string, client.Read) (*client.Object, error)
	Put(context.Context, string, []byte, client.Write) (*client.Written, error)
	Delete(context.Context, string, client.Write) (*client.Written, error)
}

// churn is the load of a soak.
type churn struct {
	bucket                sessionBucket
	size                  int // bytes of a session
	progress              io.Writer
	writes, failed, wrong atomic.Int64
}

// run starts sessions for rate writes a second until ctx ends, and waits for them. The client's deadlines bound their number.
func (c *churn) run(ctx context.Context, rate float64) {
	var sessions sync.WaitGroup
	defer sessions.Wait()
	begin, every := time.Now(), time.Duration(sessionWrites/rate*float64(time.Second))
	for i := 0; sleep(ctx, time.Duration(i)*every-time.Since(begin)) == nil; i++ {
		sessions.Go(func() {
			key := rand.Text()
			err := c.runSession(ctx, key, i%2 == 0)
			if err == nil || ctx.Err() != nil {
				return
			}
			counter := &c.failed
			if errors.Is(err, errWrongRead) {
				counter = &c.wrong
			}
			if counter.Add(1) <= errorsShown {
				fmt.Fprintf(c.progress, "session %s: %v\n", key, err)
			}
		})
	}
}

// runSession creates, reads and renews a session, and then deletes it or lets it expire. It stops at the first error.
func (c *churn) runSession(ctx context.Context, key string, logOut bool) error {
	seen := ""
	for range sessionPuts {
		value, sent := make([]byte, c.size), time.Now()
		rand.Read(value)
		if _, err := c.bucket.Put(ctx, key, value, client.Write{Context: seen, TTL: sessionTTL}); err != nil {
			return err
		}
		c.writes.Add(1)
		if err := sleep(ctx, sessionPause); err != nil {
			return err
		}
		o, err := c.bucket.Get(ctx, key, client.Read{})
		if errors.Is(err, client.ErrNotFound) && time.Since(sent) < sessionTTL {
			return fmt.Errorf("%w: the value is missing", errWrongRead)
		} else if err != nil {
			return err
		}
		if got, err := o.Value(); err != nil || !bytes.Equal(got, value) {
			return fmt.Errorf("%w: expected only the last value, got %d siblings", errWrongRead, len(o.Siblings))
		}
		seen = o.Context
	}
	if logOut {
		if _, err := c.bucket.Delete(ctx, key, client.Write{Context: seen}); err != nil {
			return err
		}
		c.writes.Add(1)
	} else if err := sleep(ctx, sessionTTL); err != nil {
		return err
	}
	switch _, err := c.bucket.Get(ctx, key, client.Read{}); {
	case err == nil:
		return fmt.Errorf("%w: the value outlived its session", errWrongRead)
	case !errors.Is(err, client.ErrNotFound):
		return err
	}
	return nil
}
