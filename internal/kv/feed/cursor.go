package feed

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/wire"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

const (
	cursorFormat = 1
	cursorFields = 10
	maxKey       = 1024 // bytes
	// maxPositions leaves room for the members of two epochs.
	maxPositions = 2 * ring.MaxMembers
	maxCursor    = 2*maxKey + 48*maxPositions // characters
)

var errDamaged = fmt.Errorf("%w: it is cut or altered; send the cursor of the last page unchanged, or none to start over", ErrCursor)

// tag is a short hash. It stands for a longer name in a cursor.
type tag [6]byte

func tagOf(parts ...string) tag {
	sum := sha256.Sum256(wire.Marshal(&parts))
	return tag(sum[:])
}

func memberTag(id ring.NodeID) tag {
	sum := sha256.Sum256(id[:])
	return tag(sum[:])
}

// stage says what a follower does next. The numbers are part of the cursor's format.
type stage int

const (
	listing    stage = iota // lists the keys
	catchingUp              // reads the logs, and its last page had More
	following               // has reached the end of the logs that answered
)

// cursor is all that a follower keeps. It carries no rights, so it has a checksum, but no signature.
type cursor struct {
	scope  tag // bucket and prefix
	origin tag // cluster and region
	kind   int // an index of kinds
	// properties is the stamp of the newest properties of the bucket that a page has seen.
	properties vclock.Stamp
	// epoch is the oldest that lived at the last whole page, or at the cursor's birth.
	epoch uint64
	// born is in Unix seconds. It is 0 after the first whole page.
	born      int64
	stage     stage
	after     string // the last key that the listing has passed
	positions map[tag]replica.LogPosition
}

// String returns the cursor in base64url. Equal cursors have equal texts.
func (c *cursor) String() string {
	e := wire.NewEncoder()
	defer e.Free()
	e.Array(cursorFields)
	e.Uint(cursorFormat)
	e.Raw(c.scope[:])
	e.Raw(c.origin[:])
	e.Uint(uint64(c.kind))
	e.Uint(uint64(c.properties))
	e.Uint(c.epoch)
	e.Int(c.born)
	e.Uint(uint64(c.stage))
	e.String(c.after)
	e.Array(3 * len(c.positions))
	for _, member := range sortedTags(c.positions) {
		p := c.positions[member]
		e.Raw(binary.BigEndian.AppendUint64(member[:], p.Run))
		e.Uint(p.Number)
		e.Uint(p.Seen - p.Number)
	}
	return seal(e)
}

// seal returns what e holds, with a checksum, in base64url.
func seal(e *wire.Encoder) string {
	return base64.RawURLEncoding.EncodeToString(binary.BigEndian.AppendUint32(e.Copy(), crc32.ChecksumIEEE(e.Bytes())))
}

// unseal undoes seal. The caller checks the checksum, by encoding the result again.
func unseal(text string) (d *wire.Decoder, ok bool) {
	if len(text) > maxCursor {
		return nil, false
	}
	b, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(b) < crc32.Size {
		return nil, false
	}
	return wire.NewDecoder(b[:len(b)-crc32.Size]), true
}

// parseCursor accepts only what String returns. Its error wraps ErrCursor.
func parseCursor(text string) (*cursor, error) {
	d, ok := unseal(text)
	if !ok {
		return nil, errDamaged
	}
	d.ArrayOf(cursorFields)
	d.Uint()
	c := &cursor{positions: map[tag]replica.LogPosition{}}
	d.Fixed(c.scope[:])
	d.Fixed(c.origin[:])
	c.kind, c.properties, c.epoch, c.born = d.Count(len(kinds)-1), vclock.Stamp(d.Uint()), d.Uint(), d.Int()
	c.stage, c.after = stage(d.Count(int(following))), d.String(maxKey)
	for range d.Array(3*maxPositions) / 3 {
		var head [len(tag{}) + 8]byte
		d.Fixed(head[:])
		p := replica.LogPosition{Run: binary.BigEndian.Uint64(head[len(tag{}):]), Number: d.Uint()}
		if p.Seen = p.Number + d.Uint(); p.Run == 0 || p.Seen < p.Number {
			return nil, errDamaged
		}
		c.positions[tag(head[:])] = p
	}
	// Comparing the texts checks the format's version, the order of the positions and the checksum.
	if d.Done() != nil || c.born < 0 || c.born > 1<<40 || c.String() != text {
		return nil, errDamaged
	}
	return c, nil
}
