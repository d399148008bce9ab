package strong

import (
	"context"
	"slices"

	"github.com/dunlindb/dunlin/internal/model/register"
	"github.com/dunlindb/dunlin/ring"
)

// Rewrite accepts a key's state again, as a read does that finds no agreeing majority. Like each accept, this buries an expired value
// and drops old notes. Only the key's coordinator does it, so every primary may call Rewrite. The caller's copy shows the success.
func (s *Service) Rewrite(ctx context.Context, bucket, key string) {
	req, e := &Request{Bucket: bucket, Key: key, rewrite: true}, s.deps.View.Epochs()
	if e == nil || !e.Base().Strong(bucket) {
		return
	}
	at, failure := s.place(e, req)
	if failure != nil {
		return
	}
	order := s.peers.ByRank(at.groups[0])
	if i := slices.IndexFunc(order, func(id ring.NodeID) bool { return s.peers.Up(e, id) }); i >= 0 && order[i] == s.deps.Self {
		ctx, cancel := context.WithTimeout(ctx, register.VoteLife)
		defer cancel()
		_, _ = s.conduct(ctx, req)
	}
}
