package access

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/vclock"
)

// A node misses all rotations. When it returns, its old list revives no token, and a token that it made meanwhile is valid.
func TestTokensCanBeRotatedWithoutEnd(t *testing.T) {
	w := newWorld(t, 2)
	n, away := w.node(1), w.node(2)
	tokens := []string{n.add("shop", 0)}
	w.Cut(true, 2)
	for i := range 3 * MaxTokens {
		tokens = append(tokens, n.add("shop", 0))
		if _, err := n.Revoke(t.Context(), "shop", TokenID(tokens[i])); err != nil {
			t.Fatal(err)
		}
	}
	away.judges(tokens[0], nil)
	away.ahead = time.Minute
	madeAway := away.add("shop", 0)
	w.Heal()
	away.Sync(t.Context())
	n.Sync(t.Context())
	for _, n := range w.nodes {
		last := len(tokens) - 1
		n.judges(tokens[0], ErrUnknown)
		n.judges(tokens[last-1], ErrRevoked)
		n.judges(tokens[last], nil)
		n.judges(madeAway, nil)
		if listed := len(n.Users()[0].Tokens); listed > keepRevoked+3 {
			t.Errorf("%d tokens are listed", listed)
		}
	}
}

// listOf returns a user with tokens that were made at these stamps. Those at the valid indexes are not revoked.
func listOf(stamps []vclock.Stamp, valid ...int) record {
	r := record{name: "shop", made: 1}
	for i, s := range stamps {
		r.tokens = append(r.tokens, token{Hash: [32]byte{byte(i >> 8), byte(i)}, User: 1, Made: s, Revoked: true})
	}
	for _, i := range valid {
		r.tokens[i].Revoked = false
	}
	return r
}

func ascending(n int) (stamps []vclock.Stamp) {
	for i := range n {
		stamps = append(stamps, vclock.Stamp(2+i))
	}
	return stamps
}

func TestCompactionKeepsAValidTokenWithTheStampOfARevokedOne(t *testing.T) {
	stamps := ascending(2 * keepRevoked)
	stamps[6] = stamps[5]
	if r := listOf(stamps, 6).compact(); r.revoked != stamps[4] || r.tokens[1].Revoked {
		t.Errorf("revoked up to %d, want %d", r.revoked, stamps[4])
	}
}

func TestTheAdviceForAFullListOfTokensWorks(t *testing.T) {
	now := time.Now()
	r := listOf(ascending(maxRemembered), 0).compact()
	if err := r.roomForToken(now, 0); !errors.Is(err, ErrTooMany) || !strings.Contains(err.Error(), idOf(r.tokens[0].Hash)) {
		t.Errorf("the refusal does not name the old token: %v", err)
	}
	if err := r.roomForToken(now, shortLife); err != nil {
		t.Errorf("a replacement that expires: %v", err)
	}
	r.tokens[0].Revoked = true
	if err := r.compact().roomForToken(now, 0); err != nil {
		t.Errorf("after the old token was revoked: %v", err)
	}
}
