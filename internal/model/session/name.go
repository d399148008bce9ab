package session

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"hash/fnv"
	"strconv"
	"strings"

	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// Name names a write that a client has seen.
type Name struct {
	Key     uint64 // 48 bits of a hash of the key, see KeyOf
	Actor   uint64 // 36 bits of a hash of the actor of the write's dot
	Counter uint64 // of the dot
	// Late is how many primaries were not known to hold the write. Of Late+1 primaries, one holds it. OnlyHints: none may.
	Late int
	// Stamp is that of the write if the last writer wins, else 0.
	Stamp vclock.Stamp
}

// OnlyHints as Name.Late says that nothing but hints may hold the write.
const OnlyHints = ring.MaxN

// KeyOf is the part of a name that stands for the key.
func KeyOf(s vclock.Scope) uint64 {
	h := sha256.New()
	h.Write(s.Cluster[:])
	h.Write([]byte(s.Bucket + "\x00" + s.Key)) // a bucket's name has no zero byte
	return binary.BigEndian.Uint64(h.Sum(nil)) >> 16
}

// NameOfDot returns the name of a write without its key. That is enough for KnownTo.
func NameOfDot(d vclock.Dot) Name { return Name{Actor: actorOf(d.Actor), Counter: d.Counter} }

func actorOf(a vclock.Actor) uint64 {
	h := fnv.New64a()
	var b [32]byte
	copy(b[:], a.Node[:])
	binary.BigEndian.PutUint64(b[16:], a.Birth.Millis)
	binary.BigEndian.PutUint64(b[24:], a.Birth.Rand)
	_, _ = h.Write(b[:]) // a hash takes everything
	return h.Sum64() >> 28
}

// names reports whether two names are of the same write.
func (n Name) names(m Name) bool {
	return n.Key == m.Key && n.Actor == m.Actor && n.Counter == m.Counter
}

// KnownTo reports whether an object with this context holds the write, or has seen it replaced.
func (n Name) KnownTo(v vclock.VersionVector) bool {
	for i := range v {
		if v[i].Counter >= n.Counter && actorOf(v[i].Actor) == n.Actor {
			return true
		}
	}
	return false
}

// ErrName says that a text is no name.
var ErrName = errors.New("not a name of a write")

// Text is the name as two texts, neither of which has a blank, a quote, a comma, a semicolon or an equals sign.
func (n Name) Text() (name, value string) {
	name = bits(n.Key, 6) + "." + bits(n.Actor<<4, 5)[:6] + "." + strconv.FormatUint(n.Counter, 36)
	value = strconv.Itoa(n.Late)
	if n.Stamp > 0 {
		value += "." + strconv.FormatUint(uint64(n.Stamp), 36)
	}
	return name, value
}

// Parse reads what Text wrote.
func Parse(name, value string) (n Name, err error) {
	key, rest, _ := strings.Cut(name, ".")
	actor, counter, _ := strings.Cut(rest, ".")
	late, stamp, stamped := strings.Cut(value, ".")
	var errs [5]error
	n.Key, errs[0] = unbits(key, 6)
	n.Actor, errs[1] = unbits(actor+"A", 5)
	n.Actor >>= 4
	n.Counter, errs[2] = strconv.ParseUint(counter, 36, 64)
	n.Late, errs[3] = strconv.Atoi(late)
	if stamped {
		var s uint64
		s, errs[4] = strconv.ParseUint(stamp, 36, 64)
		n.Stamp = vclock.Stamp(s)
	}
	// What is read is written again as it was: there is one text for each name.
	if again, v := n.Text(); errors.Join(errs[:]...) != nil || n.Late < 0 || n.Late > OnlyHints || n.Counter == 0 || again != name || v != value {
		return Name{}, ErrName
	}
	return n, nil
}

// bits writes the low bytes of x.
func bits(x uint64, bytes int) string {
	var b [8]byte
	binary.BigEndian.PutUint64(b[:], x)
	return base64.RawURLEncoding.EncodeToString(b[8-bytes:])
}

func unbits(s string, bytes int) (uint64, error) {
	var b [8]byte
	if base64.RawURLEncoding.DecodedLen(len(s)) != bytes {
		return 0, ErrName
	}
	if _, err := base64.RawURLEncoding.Strict().Decode(b[8-bytes:], []byte(s)); err != nil {
		return 0, err
	}
	return binary.BigEndian.Uint64(b[:]), nil
}
