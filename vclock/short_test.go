package vclock

import (
	"crypto/sha256"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/dunlindb/dunlin/internal/proof/property"
)

func requestID(i int) WriteID {
	sum := sha256.Sum256(fmt.Append(nil, i))
	return WriteID{Key: [16]byte(sum[:]), Body: [16]byte(sum[16:]), Client: true}
}

// keyedPut makes the i-th write with an Idempotency-Key, under the limits of the product.
func (r *replica) keyedPut(i int, c Context) {
	m := r.minter()
	m.Limits = DefaultLimits(1 << 20)
	minted, err := m.Mint(r.rec, Write{Value: fmt.Append(nil, i), ID: requestID(i), Context: c, OwnDot: true})
	if err != nil {
		panic(err)
	}
	r.rec = minted.Record
}

// keyedHistory returns a replica with one value, after that many writes with an Idempotency-Key. The first births of the
// later writes come from several nodes and starts, a day apart.
func keyedHistory(writes, nodes int) *replica {
	r := newReplica(0, new(uint64))
	r.now = 1_800_000_000_000
	for i := range writes {
		if i >= 100 {
			r.node = i % nodes
			r.restart()
			r.now += 24 * 60 * 60 * 1000
		}
		r.keyedPut(i, r.read())
	}
	return r
}

func TestShortContextFitsAHeader(t *testing.T) {
	siblings := keyedHistory(0, 1)
	for i := range 100 {
		siblings.keyedPut(i, Context{})
	}
	for name, c := range map[string]struct {
		r     *replica
		most  int
		whole bool // the vector loses no entry
	}{
		"10 requests":            {keyedHistory(10, 1), 600, true},
		"100 requests":           {keyedHistory(100, 1), 1600, true},
		"and 15 starts":          {keyedHistory(115, 3), 2048, true},
		"and 190 starts":         {keyedHistory(290, 3), 2048, false},
		"and 190 nodes":          {keyedHistory(290, 190), 2048, false},
		"100 siblings, each new": {siblings, 2048, true},
	} {
		t.Run(name, func(t *testing.T) {
			scope, full := Scope{Bucket: "b", Key: "k"}, c.r.read()
			token := full.Short(c.r.rec.Object).PackedToken(scope)
			t.Logf("%d entries, %d bytes", len(full.Vector), len(token))
			if len(token) > c.most {
				t.Errorf("%d bytes, want at most %d", len(token), c.most)
			}
			back, err := ParseToken(token, scope)
			if err != nil || back.Vector.Equal(full.Vector) != c.whole || !full.Vector.Descends(back.Vector) {
				t.Fatalf("%d of %d entries, %v", len(back.Vector), len(full.Vector), err)
			}
			c.r.keyedPut(1000, back)
			if got := c.r.values(); !slices.Equal(got, []string{"1000"}) {
				t.Errorf("a write with the context leaves %q", got)
			}
		})
	}
}

// A replica has missed 30 writes, and coordinates the next one. The context alone replaces its old value, and tells it of
// the latest requests.
func TestShortContextAtAReplicaThatIsBehind(t *testing.T) {
	behind, current := keyedHistory(20, 1), keyedHistory(50, 1)
	behind.now = current.now
	behind.keyedPut(50, current.read().Short(current.rec.Object))
	if got := behind.values(); !slices.Equal(got, []string{"50"}) {
		t.Errorf("values %q", got)
	}
	for i := 49 - shortNotes; i <= 50; i++ {
		if known, err := behind.rec.Applied(requestID(i)); !known || err != nil {
			t.Errorf("request %d is not known: %v", i, err)
		}
	}
}

// A replica holds a value whose entry the context has lost. The value goes with the next merge.
func TestValueOfALostEntryGoesWithTheNextMerge(t *testing.T) {
	behind, current := keyedHistory(101, 3), keyedHistory(290, 3)
	behind.now, *behind.births = current.now, 1000
	behind.keyedPut(1000, current.read().Short(current.rec.Object))
	if got := behind.values(); len(got) != 2 {
		t.Fatalf("before the merge: %q", got)
	}
	behind.absorb(current.rec.Object)
	if got := behind.values(); !slices.Equal(got, []string{"1000"}) {
		t.Errorf("after the merge: %q", got)
	}
}

func TestPackedVectorRoundTrip(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		var v VersionVector
		for range rapid.IntRange(0, 40).Draw(t, "entries") {
			birth := Birth{Millis: rapid.Uint64().Draw(t, "millis"), Rand: rapid.Uint64().Draw(t, "rand")}
			v = v.With(Dot{Actor{node(rapid.IntRange(0, 3).Draw(t, "node")), birth}, rapid.Uint64Min(1).Draw(t, "counter")})
		}
		if back, ok := unpackVector(packVector(nil, v), len(v)); !ok || !back.Equal(v) {
			t.Fatalf("%v, want %v", back, v)
		}
		if _, ok := unpackVector(packVector(nil, v), max(len(v)-1, 0)); ok && len(v) > 0 {
			t.Fatal("more entries than the limit")
		}
	})
}

// Clients keep contexts over upgrades.
func TestGoldenPackedToken(t *testing.T) {
	r, scope := keyedHistory(12, 1), Scope{Bucket: "b", Key: "k"}
	r.put("plain", r.read())
	want, err := os.ReadFile("testdata/context.v2.txt")
	if got := r.read().Short(r.rec.Object).PackedToken(scope); err != nil || got != strings.TrimSpace(string(want)) {
		t.Errorf("%v: the token is\n%s", err, got)
	}
}

func FuzzUnpackVector(f *testing.F) {
	f.Add(packVector(nil, keyedHistory(3, 1).read().Vector))
	f.Add(packVector(nil, golden().Context))
	f.Fuzz(func(t *testing.T, b []byte) {
		v, ok := unpackVector(b, 100)
		if back, again := unpackVector(packVector(nil, v), 100); ok && (!again || !back.Equal(v)) {
			t.Fatalf("%v becomes %v", v, back)
		}
	})
}
