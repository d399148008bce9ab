package feed

import (
	"encoding/base64"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"math"
	"reflect"
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/internal/model/replica"
)

// goldenCursor is in the files of followers: later releases must read it.
const goldenCursor = "mgHEBq07H5z5sMQG8aVE1AM5Ac8BAAAAAAAAAAPOa0nSAACoY2FydC9hbm6WxA5Mu9jKUhUAAAAAAAAAAQAAxA6IhENhetmAAAAAAAAAAM3qYAF9F5uz"

func sampleCursor(members int) *cursor {
	c := &cursor{
		scope: tagOf("shop", "cart/"), origin: tagOf("cluster", "eu"), kind: 1, properties: 1 << 56, epoch: 3, born: 1_800_000_000,
		after: "cart/ann", positions: map[tag]replica.LogPosition{},
	}
	for i := range members {
		c.positions[tagOf(string(rune(i)))] = replica.LogPosition{Run: 1 << 63, Number: 60_000, Seen: 60_001}
	}
	return c
}

func TestGoldenCursor(t *testing.T) {
	want := sampleCursor(1)
	want.positions[memberTag(idOf(0))] = replica.LogPosition{Run: 1}
	if got, err := parseCursor(goldenCursor); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%+v, %v; want %s", got, err, want)
	}
	t.Logf("%d characters with 3 members, %d with 30", len(sampleCursor(3).String()), len(sampleCursor(30).String()))
}

func TestTheLongestCursorIsRead(t *testing.T) {
	c := sampleCursor(maxPositions)
	c.after = strings.Repeat("k", maxKey)
	for member := range c.positions {
		c.positions[member] = replica.LogPosition{Run: 1, Number: 1 << 63, Seen: math.MaxUint64}
	}
	if _, err := parseCursor(c.String()); err != nil {
		t.Error(err)
	}
	if _, err := parseCursor(sampleCursor(maxPositions + 1).String()); err == nil {
		t.Error("too many positions are read")
	}
}

func TestCutAndAlteredCursorsAreRefused(t *testing.T) {
	bad := []string{goldenCursor + "A", goldenCursor + "=", goldenCursor + "\n", " " + goldenCursor, strings.Repeat("A", maxCursor+1)}
	for i := range goldenCursor {
		bad = append(bad, goldenCursor[:i], goldenCursor[i+1:])
		for _, c := range []string{"A", "z", "_", "/"} {
			bad = append(bad, goldenCursor[:i]+c+goldenCursor[i+1:])
		}
	}
	for _, text := range bad {
		if _, err := parseCursor(text); text != goldenCursor && !errors.Is(err, ErrCursor) {
			t.Errorf("%q: %v", text, err)
		}
	}
}

// The fuzzer's bytes get a valid checksum, as those of a forger would.
func FuzzParseCursor(f *testing.F) {
	for _, members := range []int{0, 3} {
		b, _ := base64.RawURLEncoding.DecodeString(sampleCursor(members).String())
		f.Add(b[:len(b)-crc32.Size])
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		sealed := binary.BigEndian.AppendUint32(b[:len(b):len(b)], crc32.ChecksumIEEE(b))
		for _, text := range []string{string(b), base64.RawURLEncoding.EncodeToString(sealed)} {
			c, err := parseCursor(text)
			if err != nil && !errors.Is(err, ErrCursor) || err == nil && (c.String() != text || c.kind >= len(kinds) || c.stage > following) {
				t.Errorf("%+v, %v", c, err)
			}
		}
	})
}

func FuzzMessages(f *testing.F) {
	at := replica.LogPosition{Run: 1, Number: 5, Seen: 6}
	q := question{replica.LogScan{
		Bucket: "b", Prefix: "p", From: at, Since: 7, Epoch: 8, AllRegions: true, End: true, Limit: 9, Ahead: true, Young: true, Pin: true,
	}, true, true}
	page := reply{replica.LogPage{
		Entries: []replica.LogEntry{{Number: 2, Key: "\xff"}}, Next: at, More: true, Owes: true, Oldest: 3, Newest: 4, Pinned: true,
	}, 10}
	if got, err := decodeQuestion(q.encode()); err != nil || got != q {
		f.Errorf("%+v, %v", got, err)
	}
	if got, err := decodeReply(page.encode(messageFormat)); err != nil || !reflect.DeepEqual(got, page) {
		f.Errorf("%+v, %v", got, err)
	}
	f.Add(q.encode())
	f.Add(page.encode(firstFormat))
	f.Add(page.encode(messageFormat))
	f.Fuzz(func(t *testing.T, b []byte) {
		if q, err := decodeQuestion(b); err == nil {
			if again, err := decodeQuestion(q.encode()); err != nil || again != q {
				t.Errorf("%+v came back as %+v, %v", q, again, err)
			}
		}
		if p, err := decodeReply(b); err == nil {
			if again, err := decodeReply(p.encode(messageFormat)); err != nil || !reflect.DeepEqual(again, p) {
				t.Errorf("%+v came back as %+v, %v", p, again, err)
			}
		}
	})
}
