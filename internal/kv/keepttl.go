package kv

import (
	"errors"
	"fmt"
	"strings"
)

// ErrKeepTTL refuses a write with KeepTTL. Nothing was stored.
var ErrKeepTTL = errors.New("keepttl is not available")

// keepsTTL is false, since a plain write may not have read the value whose expiry it would keep.
func (*plain) keepsTTL() bool        { return false }
func (*typed) keepsTTL() bool        { return true }
func (*linearizable) keepsTTL() bool { return true }

// checkKeepTTL refuses KeepTTL unless the bucket's kind and all members obey it. Any member may get the write forwarded.
func (s *Service) checkKeepTTL(k kind, bucket string) error {
	if !k.keepsTTL() {
		return fmt.Errorf("%w in the bucket %s, which has no type and is not strong; send the expiry that you have read as expires instead",
			ErrKeepTTL, bucket)
	}
	if older := s.withoutKeepTTL(); len(older) > 0 {
		return fmt.Errorf("%w while members run release 0.3 or older; upgrade %s", ErrKeepTTL, strings.Join(older, ", "))
	}
	return nil
}
