package feed

import (
	"context"

	"github.com/dunlindb/dunlin/internal/kv/watch"
)

// outcome is the result of one attempt at a page, for all followers that share it.
type outcome struct {
	page Page
	err  error
}

// Expiry returns 0, because the logs report expiries.
func (*outcome) Expiry() int64 { return 0 }

// Wait returns the first page that is News. If ctx ends or the node stops before, it returns a page without events. The request must have
// the cursor of the last page. Followers with equal requests share their scans and reads. Errors are those of Page, and watch.ErrFull.
//
// A shared page is made in a Room of its own, so the caller must claim Page.Bytes afterwards.
func (s *Service) Wait(ctx context.Context, req Request, last Page) (Page, error) {
	room := req.Room
	req.Room = nil // or no two requests would be equal
	shared := req
	state, err := s.deps.Watch.Wait(ctx, watch.Request{
		Key: watch.Key{Bucket: req.Bucket, Prefix: req.Prefix}, Variant: req,
		Read: func(ctx context.Context) watch.State {
			ctx, cancel := context.WithTimeout(ctx, req.Timeout)
			defer cancel()
			var release func()
			shared.Room, release = room.Another()
			defer release()
			page, err := s.next(ctx, shared, true)
			if err == nil && !page.News() { // a follower that has come during this attempt does not get its page
				shared.Cursor = page.Cursor
			}
			return &outcome{page, err}
		},
		News: func(state watch.State) bool {
			o := state.(*outcome)
			return o.err != nil || o.page.News()
		},
	})
	if o, ok := state.(*outcome); ok {
		return o.page, o.err
	}
	if err != nil {
		return Page{}, err
	}
	last.Events, last.Complete = nil, false // no attempt has ended, so the follower stands where it stood
	return last, nil
}

// Stopping reports whether the node stops. Wait then returns at once.
func (s *Service) Stopping() bool { return s.deps.Watch.Closed() }
