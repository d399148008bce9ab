package client

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"net/http"
	"time"
)

const (
	defaultWait = 30 * time.Second // below the read timeout of common proxies
	watchSlack  = 15 * time.Second // that a request of Watch gets beyond its Wait and Timeout
	watchPace   = time.Second      // between the starts of requests that bring no news
)

// Watch follows a key. It yields the key's state, and then each new one: an Object, or nil while the key has no value. A state
// that lasts only briefly may be skipped. If opt.IfNoneMatch is an ETag, Watch begins with the first state that differs from it.
//
// An error that may pass, such as a node that is down, is yielded, and Watch goes on unless the loop breaks. Any other error
// ends the sequence, as does the end of ctx. opt.Wait bounds each request; 0 is 30 s.
func (b *Bucket) Watch(ctx context.Context, key string, opt Read) iter.Seq2[*Object, error] {
	return func(yield func(*Object, error) bool) {
		if err := checkKey(b.name, key); err != nil {
			yield(nil, err)
			return
		}
		w := watcher{b: b, key: key, opt: opt, known: opt.IfNoneMatch != ""}
		for {
			began := time.Now()
			o, news, err := w.next(ctx)
			if ctx.Err() != nil {
				yield(nil, context.Cause(ctx))
				return
			}
			if (news || err != nil) && !yield(o, err) || err != nil && !mayPass(err) {
				return
			}
			if !news {
				_ = sleep(ctx, watchPace-time.Since(began)) // the next request notices the end of ctx
			}
		}
	}
}

// watcher is the state of one Watch.
type watcher struct {
	b     *Bucket
	key   string
	opt   Read // IfNoneMatch names the latest state; it is empty for a key without a value
	known bool // there is a latest state
	poll  bool // the next request does not wait
}

// next makes one request, and reports whether it shows a new state.
func (w *watcher) next(ctx context.Context) (o *Object, news bool, err error) {
	opt := w.opt
	if opt.Wait = cmp.Or(opt.Wait, defaultWait); !w.known || w.poll {
		opt.Wait = 0
	}
	w.poll = false
	ctx, cancel := context.WithTimeout(ctx, max(opt.Wait+opt.Timeout, 0)+watchSlack)
	defer cancel()
	o, err = w.b.get(ctx, w.key, opt, &request{lane: openLane})
	p, refused := errors.AsType[*Problem](err)
	etag := ""
	switch {
	case err == nil && o.ETag == "":
		return nil, false, &finalError{errors.New("client: the answer has no ETag, which Watch needs; a proxy may remove it")}
	case err == nil:
		etag = o.ETag
	case errors.Is(err, ErrNotFound):
		o = nil
	case refused && p.Status == http.StatusNotModified:
		return nil, false, nil
	case opt.Wait > 0 && (ctx.Err() != nil || errors.Is(err, errLate) || refused && p.Parameter == "wait"):
		// The node hangs, has too many waiters, or is of a release that cannot wait.
		w.poll = true
		return nil, false, nil
	default:
		return nil, false, err
	}
	news = !w.known || etag != w.opt.IfNoneMatch
	w.known, w.opt.IfNoneMatch = true, etag
	return o, news, nil
}
