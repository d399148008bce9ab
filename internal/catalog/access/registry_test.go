package access

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/dunlindb/dunlin/internal/proof/testnet"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// node is a registry among others.
type node struct {
	*Registry
	t     testing.TB
	hlc   vclock.HLC
	ahead time.Duration // of its clock
}

// world is several nodes.
type world struct {
	*testnet.Network
	nodes []*node
}

func newWorld(t testing.TB, n int) *world {
	w := &world{Network: testnet.New(n)}
	for i := range n {
		w.nodes = append(w.nodes, &node{t: t})
		w.restart(i + 1)
	}
	return w
}

func (w *world) node(i int) *node { return w.nodes[i-1] }

func (w *world) restart(i int) {
	n, d := w.node(i), w.Deps(i)
	now := func() time.Time { return time.Now().Add(n.ahead) }
	var err error
	n.Registry, err = New(Deps{
		Self: d.Self, Store: d.Store, Peers: d.Peers, Alive: d.Alive, Members: d.Members, Log: d.Log,
		Stamp: func() vclock.Stamp { return n.hlc.Next(now().UnixMilli()) }, Now: now, Secrets: []string{"first secret", "second secret"},
	})
	if err != nil {
		n.t.Fatal(err)
	}
	w.Serve(i, n.Handlers())
}

// add makes a user, if there is none, with a token.
func (n *node) add(user string, life time.Duration) (credential string) {
	n.t.Helper()
	if _, err := n.SetUser(n.t.Context(), user, []Grant{{"orders", Write}}); err != nil {
		n.t.Fatal(err)
	}
	credential, _, err := n.AddToken(n.t.Context(), user, life)
	if err != nil {
		n.t.Fatal(err)
	}
	return credential
}

// judges checks what a node says to a credential.
func (n *node) judges(credential string, want error) {
	n.t.Helper()
	c, err := n.Identify(credential)
	if !errors.Is(err, want) || (want == nil) != c.May(Write, "orders") {
		n.t.Errorf("%s: %+v, %v; want %v", credential, c, err, want)
	}
}

func done(t testing.TB) func(missing []ring.NodeID, err error) {
	return func(missing []ring.NodeID, err error) {
		t.Helper()
		if len(missing) > 0 || err != nil {
			t.Errorf("missing %v, %v", missing, err)
		}
	}
}

func TestIdentify(t *testing.T) {
	w := newWorld(t, 1)
	n := w.node(1)
	good, short, revoked, now := n.add("shop", 0), n.add("shop", time.Hour), n.add("shop", 0), time.Now()
	done(t)(n.Revoke(t.Context(), "shop", TokenID(revoked)))
	operator := OperatorCredential("second secret", now)
	n.judges(good, nil)
	n.judges(short, nil)
	n.judges(revoked, ErrRevoked)
	n.judges(operator, nil)
	n.judges(OperatorCredential("second secret\n", now), nil)
	n.judges(OperatorCredential("first secret\r\n", now), nil)
	n.judges(strings.ToLower(good), ErrUnknown)
	n.judges("", ErrUnknown)
	n.judges(OperatorCredential("another secret", now), ErrUnknown)
	n.judges(OperatorCredential("", now), ErrUnknown)
	n.judges(operator[:len(operator)-1], ErrUnknown)
	n.judges(OperatorCredential("first secret", now.Add(time.Hour)), ErrExpired)
	if c, err := n.Identify(revoked); err == nil || c.User != "shop" || c.Token != TokenID(revoked) || c.May(None, "*") == false && c.May(Read, "orders") {
		t.Errorf("a revoked token: %+v, %v", c, err)
	}
	if c, err := n.IdentifyName("shop"); err != nil || c.User != "shop" || !c.May(Write, "orders") {
		t.Errorf("by name: %+v, %v", c, err)
	}
	if _, err := n.IdentifyName("shopper"); !errors.Is(err, ErrNoUser) {
		t.Errorf("by a name that no user has: %v", err)
	}
	n.ahead = 61 * time.Minute
	n.judges(good, nil)
	n.judges(short, ErrExpired)
	n.judges(operator, ErrExpired)
	w.restart(1)
	n.judges(good, nil)
	n.judges(revoked, ErrRevoked)
	if users := n.Users(); len(users) != 1 || len(users[0].Tokens) != 3 || users[0].Tokens[0].ID != TokenID(good) {
		t.Errorf("%+v", users)
	}
}

// Both sides of a cut serve on. The side that does not hear of a revocation admits the token until it meets the other side.
func TestRevocationDuringACut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 5)
		stolen, good, fired := w.node(1).add("shop", 0), w.node(5).add("shop", 0), w.node(2).add("ada", 0)
		for _, n := range w.nodes {
			n.Start()
			defer n.Close()
			n.judges(stolen, nil)
		}
		w.Cut(true, 4, 5)
		away := []ring.NodeID{testnet.ID(4), testnet.ID(5)}
		if missing, err := w.node(1).Revoke(t.Context(), "shop", TokenID(stolen)); err != nil || !slices.Equal(missing, away) {
			t.Errorf("missing %v, %v; want %v", missing, err, away)
		}
		if missing, err := w.node(3).Delete(t.Context(), "ada"); err != nil || !slices.Equal(missing, away) {
			t.Errorf("missing %v, %v; want %v", missing, err, away)
		}
		// The other side goes on with users and tokens of its own, also with those that are revoked here.
		there := w.node(4).add("shop", 0)
		lost, fresh := w.node(4).add("ada", 0), w.node(5).add("bob", 0)
		time.Sleep(time.Minute)
		for i, n := range w.nodes {
			n.judges(good, nil)
			if i < 3 {
				n.judges(stolen, ErrRevoked)
				n.judges(fired, ErrUnknown)
				n.judges(there, ErrUnknown)
			} else {
				n.judges(stolen, nil)
				n.judges(fired, nil)
				n.judges(there, nil)
			}
		}
		// A new user gets the name of the deleted one.
		again := w.node(1).add("ada", 0)
		w.Heal()
		time.Sleep(time.Minute)
		for _, n := range w.nodes {
			n.judges(good, nil)
			n.judges(there, nil)
			n.judges(fresh, nil)
			n.judges(again, nil)
			n.judges(stolen, ErrRevoked)
			n.judges(fired, ErrUnknown)
			n.judges(lost, ErrUnknown) // of the deleted user
		}
	})
}

// A directory that is put back, and has the user of before, brings nothing back to others.
func TestRestoredDirectoryRevivesNothing(t *testing.T) {
	w := newWorld(t, 3)
	one, all, gone := w.node(1).add("one", 0), w.node(1).add("all", 0), w.node(1).add("gone", 0)
	copied, _ := w.Disk(3).ListMeta("")
	done(t)(w.node(1).Revoke(t.Context(), "one", TokenID(one)))
	done(t)(w.node(1).Revoke(t.Context(), "all", ""))
	done(t)(w.node(1).Delete(t.Context(), "gone"))
	if _, err := w.node(1).IdentifyName("gone"); !errors.Is(err, ErrNoUser) || !w.node(1).HasUsers() || len(w.node(1).Users()) != 2 {
		t.Errorf("a deleted user: %v, %+v", err, w.node(1).Users())
	}
	w.Disk(3).Data = copied
	w.restart(3)
	for _, credential := range []string{one, all, gone} {
		w.node(3).judges(credential, nil) // or this test shows nothing
	}
	w.node(1).Sync(t.Context())
	w.node(3).Sync(t.Context())
	for _, n := range w.nodes {
		n.judges(one, ErrRevoked)
		n.judges(all, ErrUnknown)
		n.judges(gone, ErrUnknown)
	}
}

// To revoke all tokens also revokes those of which the node has not heard yet, and none that is made later.
func TestRevokeAll(t *testing.T) {
	w := newWorld(t, 2)
	known := w.node(1).add("shop", 0)
	w.Cut(true, 2)
	unheard := w.node(2).add("shop", 0)
	w.node(1).ahead = time.Second
	if _, err := w.node(1).Revoke(t.Context(), "shop", ""); err != nil {
		t.Fatal(err)
	}
	w.Heal()
	later := w.node(1).add("shop", 0)
	w.node(2).Sync(t.Context())
	for _, n := range w.nodes {
		n.judges(known, ErrUnknown)
		n.judges(unheard, ErrUnknown)
		n.judges(later, nil)
	}
}

// A node whose clock is behind revokes and deletes what was made by a node whose clock is right, and makes it anew.
func TestSlowClock(t *testing.T) {
	w := newWorld(t, 2)
	fast, slow := w.node(1), w.node(2)
	fast.ahead = time.Hour
	first := fast.add("shop", 0)
	done(t)(slow.Revoke(t.Context(), "shop", ""))
	second := slow.add("shop", 0)
	done(t)(slow.Delete(t.Context(), "shop"))
	third := slow.add("shop", 0)
	done(t)(slow.SetUser(t.Context(), "shop", []Grant{{"*", Write}}))
	for _, n := range w.nodes {
		n.judges(first, ErrUnknown)
		n.judges(second, ErrUnknown)
		n.judges(third, nil)
		if c, err := n.Identify(third); err != nil || !c.May(Write, "*") {
			t.Errorf("the newest rights do not win: %+v, %v", c, err)
		}
	}
}

// Expired tokens are forgotten an hour later, on all nodes.
func TestExpiredTokensAreForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 2)
		for range MaxTokens {
			w.node(1).add("ci", time.Minute)
		}
		if _, _, err := w.node(1).AddToken(t.Context(), "ci", time.Minute); !errors.Is(err, ErrTooMany) {
			t.Errorf("token %d: %v", MaxTokens+1, err)
		}
		time.Sleep(2 * time.Hour)
		w.node(1).add("ci", time.Minute)
		if there := len(w.node(2).Users()[0].Tokens); there != 1 {
			t.Errorf("%d tokens at the other node", there)
		}
		w.node(2).Sync(t.Context())
		before := w.Calls("access.all")
		if w.node(2).Sync(t.Context()); w.Calls("access.all") != before {
			t.Error("the nodes do not agree")
		}
	})
}

func TestChangesRefuse(t *testing.T) {
	w := newWorld(t, 1)
	n := w.node(1)
	credential := n.add("shop", 0)
	for name, c := range map[string]struct {
		user   string
		grants []Grant
		want   error
	}{
		"there is one": {"shop", nil, ErrExists},
		"no name":      {"", nil, ErrInvalid},
		"name":         {"a b", nil, ErrInvalid},
		"pattern":      {"x", []Grant{{"a*b", Read}}, ErrInvalid},
		"no pattern":   {"x", []Grant{{"", Read}}, ErrInvalid},
		"two stars":    {"x", []Grant{{"a**", Read}}, ErrInvalid},
		"twice":        {"x", []Grant{{"a", Read}, {"a", Write}}, ErrInvalid},
		"no right":     {"x", []Grant{{"a", None}}, ErrInvalid},
		"a right":      {"x", []Grant{{"a", Admin + 1}}, ErrInvalid},
		"many":         {"x", make([]Grant, MaxGrants+1), ErrInvalid},
	} {
		if _, err := n.CreateUser(t.Context(), c.user, c.grants); !errors.Is(err, c.want) {
			t.Errorf("%s: %v", name, err)
		}
	}
	_, _, noUser := n.AddToken(t.Context(), "nobody", 0)
	_, noToken := n.Revoke(t.Context(), "shop", "0123")
	_, ofNobody := n.Revoke(t.Context(), "nobody", TokenID(credential))
	_, deleted := n.Delete(t.Context(), "nobody")
	if !errors.Is(noUser, ErrNoUser) || !errors.Is(noToken, ErrNoToken) || !errors.Is(ofNobody, ErrNoUser) || !errors.Is(deleted, ErrNoUser) {
		t.Errorf("%v, %v, %v, %v", noUser, noToken, ofNobody, deleted)
	}
	n.judges(credential, nil)
	w.Disk(1).Err = errors.New("disk full")
	if _, _, err := n.AddToken(t.Context(), "shop", 0); err == nil {
		t.Error("a token that is not saved was given out")
	}
	if missing, err := n.Revoke(t.Context(), "shop", ""); err != nil || !slices.Equal(missing, []ring.NodeID{testnet.ID(1)}) {
		t.Errorf("missing %v, %v", missing, err)
	}
	n.judges(credential, ErrUnknown)
}

func BenchmarkIdentify(b *testing.B) {
	n := newWorld(b, 1).node(1)
	for name, credential := range map[string]string{"token": n.add("shop", time.Hour), "operator": OperatorCredential("first secret", time.Now())} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if _, err := n.Identify(credential); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

func TestATokenOutlastsAJumpOfTheClock(t *testing.T) {
	n := newWorld(t, 1).node(1)
	n.deps.Passed = time.Now
	token := n.add("shop", time.Hour)
	n.ahead = 3 * time.Hour
	n.add("shop", 0)
	n.judges(token, ErrExpired)
	n.ahead = 0
	n.judges(token, nil)
}
