package client

import (
	"cmp"
	"context"
	"errors"
	"hash/maphash"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"time"
)

// longestConflictPause bounds the pause of Update after it has lost against another writer.
const longestConflictPause = 250 * time.Millisecond

// strong reports whether the answer is about a key of a strong bucket.
func (a *answer) strong() bool { return a.header.Get("Dunlin-Consistency") == "strong" }

func (a *answer) fence() uint64 {
	n, _ := strconv.ParseUint(a.header.Get("Dunlin-Fence"), 10, 64) // 0 without the header
	return n
}

// versionOf returns the version in the ETag of a strong key, or 0 if the text is no such ETag.
func versionOf(etag string) uint64 {
	n, err := strconv.ParseUint(strings.Trim(strings.TrimPrefix(etag, "W/"), `"`), 10, 64)
	if err != nil {
		return 0
	}
	return n
}

// etagOf returns the ETag of a version. A proxy may have marked the one in an answer as weak, which If-Match would refuse.
func etagOf(version uint64) string { return `"` + strconv.FormatUint(version, 10) + `"` }

// versions remembers a recent version of the strong keys that a client has used lately. The later the version that a retry names
// as since, the less of the key's history the node needs to recognise the retry.
type versions struct {
	mu    sync.Mutex
	slots map[uint64]seenVersion // by the hash of the path, modulo versionSlots
}

const versionSlots = 4096

var versionSeed = maphash.MakeSeed()

type seenVersion struct {
	path    string
	version uint64
}

// note remembers the version in an answer about the key at path, if the key is strong.
func (v *versions) note(path string, a *answer) {
	if !a.strong() {
		return
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.slots == nil {
		v.slots = map[uint64]seenVersion{}
	}
	slot, version := maphash.String(versionSeed, path)%versionSlots, versionOf(a.header.Get("ETag"))
	if old := v.slots[slot]; version != 0 || old.path != path { // an absent key has no ETag
		v.slots[slot] = seenVersion{path, version}
	}
}

// of returns a version that the key at path had, or 0, and whether the key is known to be strong.
func (v *versions) of(path string) (version uint64, strong bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if seen := v.slots[maphash.String(versionSeed, path)%versionSlots]; seen.path == path {
		return seen.version, true
	}
	return 0, false
}

// prepareRetries chooses the since of a write's retries. Call it before the first attempt.
func (v *versions) prepareRetries(r *request, opt Write) {
	seen, strong := v.of(r.path)
	if opt.IdempotencyKey != "" { // an earlier call may have had this key, before the remembered version
		seen = 0
	}
	r.since = strconv.FormatUint(cmp.Or(versionOf(opt.IfMatch), seen), 10)
	r.strong = strong || opt.Strong || opt.Min != nil || opt.Max != nil
}

// compareAndSet is Update in a strong bucket. o is the first read.
func (b *Bucket) compareAndSet(ctx context.Context, key string, o *Object, merge func([]Sibling) ([]byte, error), opt Write) (*Written, error) {
	if opt.IfMatch != "" || opt.IfNoneMatch != "" {
		return nil, errors.New("client: in a strong bucket, Update sets the conditions itself; it takes no IfMatch or IfNoneMatch")
	}
	opt.Strong = true
	for pause := updatePause; ; pause = min(2*pause, longestConflictPause) {
		value, write, err := merged(o, merge, opt)
		if err != nil {
			return nil, err
		}
		if len(o.Siblings) == 0 {
			write.IfNoneMatch = "*"
		} else {
			write.IfMatch = etagOf(versionOf(o.ETag))
		}
		w, err := b.Put(ctx, key, value, write)
		if !errors.Is(err, ErrPrecondition) {
			return w, err
		}
		if err := sleep(ctx, rand.N(pause)); err != nil {
			return nil, err
		}
		if o, err = b.readForUpdate(ctx, key, opt); err != nil {
			return nil, err
		}
	}
}
