package client

import (
	"context"
	"iter"
	"regexp"
)

// Holder is the holder of a lock, as others see it. Where the lock is an election, it is the leader.
type Holder struct {
	Name  string `json:"name"`  // its LockOptions.Holder; of a key that was written by other means, the value
	Fence uint64 `json:"fence"` // its Lock.Fence, which is higher for each new holder
}

// Holder reads who holds a lock. The error matches ErrNotFound if the lock is free. A holder that has crashed is shown until its
// TTL is over.
func (b *Bucket) Holder(ctx context.Context, key string) (Holder, error) {
	o, err := b.Get(ctx, key, Read{Strong: true})
	if err != nil {
		return Holder{}, err
	}
	return holderOf(o), nil
}

// WatchHolder yields the holder of a lock, and then each new one; nil while the lock is free. Renewals yield nothing. A state that
// lasts only briefly may be skipped. Errors are yielded as by Watch.
func (b *Bucket) WatchHolder(ctx context.Context, key string) iter.Seq2[*Holder, error] {
	return func(yield func(*Holder, error) bool) {
		var last *Holder // nil: nothing was yielded yet; the zero Holder: the lock is free
		for o, err := range b.Watch(ctx, key, Read{Strong: true}) {
			var now Holder
			if o != nil {
				now = holderOf(o)
			}
			more := true
			switch {
			case err != nil:
				more = yield(nil, err)
			case last != nil && *last == now:
			case o == nil:
				last, more = &now, yield(nil, nil)
			default:
				last, more = &now, yield(new(now), nil)
			}
			if !more {
				return
			}
		}
	}
}

func holderOf(o *Object) Holder {
	value, _ := o.Value() // a strong key has no siblings
	return Holder{Name: holderName(value), Fence: o.Fence}
}

// uniqueSuffix matches what Bucket.Lock appends to the holder's name.
var uniqueSuffix = regexp.MustCompile(` [A-Z2-7]{26,}$`)

func holderName(value []byte) string { return string(uniqueSuffix.ReplaceAll(value, nil)) }
