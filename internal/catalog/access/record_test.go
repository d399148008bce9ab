package access

import (
	"bytes"
	"encoding/hex"
	"errors"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/dunlindb/dunlin/internal/catalog/spread"
	"github.com/dunlindb/dunlin/internal/proof/property"
	"github.com/dunlindb/dunlin/internal/wire"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// history draws what replicas know of one user after changes and merges in any order. Clocks are wrong by any amount.
func history(t *rapid.T) (replicas [3]record, deleted, revoked map[[32]byte]bool) {
	for i := range replicas {
		replicas[i].name = "shop"
	}
	deleted, revoked = map[[32]byte]bool{}, map[[32]byte]bool{}
	for step := range rapid.IntRange(0, 20).Draw(t, "steps") {
		i := rapid.IntRange(0, 2).Draw(t, "replica")
		r := &replicas[i]
		now := max(vclock.Stamp(rapid.IntRange(1, 30).Draw(t, "clock")), r.newest()+1)
		switch what := rapid.SampledFrom([]string{"merge", "merge", "set", "token", "token", "revoke", "revoke all", "delete"}).Draw(t, "what"); {
		case what == "merge":
			*r = r.merge(replicas[rapid.IntRange(0, 2).Draw(t, "from")])
		case what == "set" || r.made == 0:
			if r.made == 0 {
				r.made = now
			}
			r.changed, r.grants = spread.Version{Stamp: now, Node: ring.NodeID{byte(i + 1)}}, []Grant{{"orders", Right(step%3 + 1)}}
		case what == "token":
			r.tokens = append(slices.Clone(r.tokens), token{Hash: [32]byte{byte(step + 1)}, User: r.made, Made: now}) // steps grow, so they are sorted
		case what == "revoke" && len(r.tokens) > 0:
			r.tokens = slices.Clone(r.tokens)
			r.tokens[0].Revoked = true
			revoked[r.tokens[0].Hash] = true
		case what == "revoke all" || what == "delete":
			for _, t := range r.tokens {
				deleted[t.Hash] = true
			}
			r.tokens = slices.Clone(r.tokens)
			if what == "delete" {
				r.deleted = now
			} else {
				r.revoked = now
			}
			*r = r.tidy()
		}
	}
	return replicas, deleted, revoked
}

func TestMergeLaws(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		rs, deleted, revoked := history(t)
		a, b, c := rs[0], rs[1], rs[2]
		same := func(law string, x, y record) {
			if !bytes.Equal(x.Bytes(), y.Bytes()) {
				t.Fatalf("%s:\n%+v\n%+v", law, x, y)
			}
		}
		same("idempotent", a.merge(a), a)
		same("commutative", a.merge(b), b.merge(a))
		same("associative", a.merge(b).merge(c), a.merge(b.merge(c)))
		same("absorbs what it knows", a.merge(b).merge(a), a.merge(b))
		all := a.merge(b).merge(c)
		for _, token := range all.tokens {
			if deleted[token.Hash] || revoked[token.Hash] && !token.Revoked {
				t.Fatalf("%x lives again: %+v", token.Hash[:1], all)
			}
		}
		for _, r := range append(rs[:], all) {
			if again, err := parseRecord(r.Bytes()); err != nil {
				t.Fatalf("%+v cannot be read: %v", r, err)
			} else {
				same("as stored", again, r)
			}
		}
	})
}

// goldenRecord is on disks: it must stay readable for ever.
const goldenRecord = "9901a473686f70cd012ccd0190cd01f4ce00011170c410010000000000000000000000000000029292a6636172742d2a0292a66f7264657273019295c420" +
	"0700000000000000000000000000000000000000000000000000000000000000cd01f4cd01f5cf000001a2ce8bd400c395c420" +
	"0800000000000000000000000000000000000000000000000000000000000000cd01f4cd01f600c2"

func TestGoldenRecord(t *testing.T) {
	want := record{
		name: "shop", deleted: 300, revoked: 400, made: 500, changed: spread.Version{Stamp: 70_000, Node: ring.NodeID{1, 15: 2}},
		grants: []Grant{{"cart-*", Write}, {"orders", Read}},
		tokens: []token{{Hash: [32]byte{7}, User: 500, Made: 501, Expires: time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC).UnixMilli(), Revoked: true}, {Hash: [32]byte{8}, User: 500, Made: 502}},
	}
	if got := hex.EncodeToString(want.Bytes()); got != goldenRecord {
		t.Errorf("encoded as %s", got)
	}
	b, err := hex.DecodeString(goldenRecord)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := parseRecord(b); err != nil || !bytes.Equal(got.Bytes(), b) || len(got.tokens) != 2 || got.grants[0].Right != Write {
		t.Errorf("%+v, %v", got, err)
	}
	for name, change := range map[string]func(*record){
		"name":                  func(r *record) { r.name = "a b" },
		"no user with grants":   func(r *record) { r.made = 0 },
		"a deleted user":        func(r *record) { r.deleted = 600 },
		"a deleted user's":      func(r *record) { r.tokens[0].User = 300 },
		"a later user's":        func(r *record) { r.tokens[0].User = 501 },
		"a revoked token":       func(r *record) { r.revoked = 501 },
		"tokens out of order":   func(r *record) { r.tokens[0].Hash[0] = 9 },
		"grants out of order":   func(r *record) { r.grants[0].Pattern = "p" },
		"a right":               func(r *record) { r.grants[0].Right = 4 },
		"a stamp at the end":    func(r *record) { r.tokens[0].Made = maxStamp + 1 },
		"changed before it was": func(r *record) { r.changed.Stamp = 499 },
	} {
		r, err := parseRecord(b)
		if change(&r); err != nil {
			t.Fatal(err)
		}
		if _, err := parseRecord(r.Bytes()); !errors.Is(err, wire.ErrMalformed) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func FuzzRecord(f *testing.F) {
	b, err := hex.DecodeString(goldenRecord)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(b)
	f.Add(record{name: "gone", deleted: 9}.Bytes())
	known, err := parseRecord(b)
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, in []byte) {
		r, err := parseRecord(in)
		if err != nil {
			if !errors.Is(err, wire.ErrMalformed) {
				t.Fatal(err)
			}
			return
		}
		if !bytes.Equal(r.Bytes(), in) {
			t.Fatalf("%x became %x", in, r.Bytes())
		}
		// What a node makes of it can be read by others.
		r.name = known.name
		merged := r.merge(known)
		if _, err := parseRecord(merged.Bytes()); err != nil || !bytes.Equal(merged.Bytes(), known.merge(r).Bytes()) {
			t.Fatalf("merged: %+v, %v", merged, err)
		}
	})
}

// Nothing but a token that was given out, and a credential that the operator signed, is admitted.
func FuzzIdentify(f *testing.F) {
	w := newWorld(f, 1)
	now := time.Unix(1_800_000_000, 0)
	w.node(1).deps.Now = func() time.Time { return now }
	token, operator := w.node(1).add("shop", 0), OperatorCredential("first secret", now)
	f.Add(token)
	f.Add(operator)
	f.Add("dnl_operator__")
	f.Add("dnl_operator_99999999999999999999_00")
	f.Fuzz(func(t *testing.T, credential string) {
		c, err := w.node(1).Identify(credential)
		if credential == token || credential == operator {
			return
		}
		if err == nil || c.Operator || c.User != "" || c.May(None, "*") {
			t.Errorf("%q: %+v, %v", credential, c, err)
		}
	})
}
