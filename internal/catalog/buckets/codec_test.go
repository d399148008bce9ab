package buckets

import (
	"encoding/hex"
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/catalog/spread"
	"github.com/dunlindb/dunlin/internal/model/crdt"
	"github.com/dunlindb/dunlin/internal/proof/testnet"
	"github.com/dunlindb/dunlin/internal/wire"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// goldenRecord is on disks: it must stay readable for ever.
const goldenRecord = "9801a56361727473cf0000000100020003c4100102030405060708090a0b0c0d0e0f10a132a6" + "71756f72756dc3ce05265c00"

// goldenSession is a record of version 2, for ever, too.
const goldenSession = "9902a16201c41001000000000000000000000000000000a131a0c200c3"

// goldenType is a record of version 3.
const goldenType = "9a03a16201c41001000000000000000000000000000000a131a0c200c2a3736574"

// goldenChanges is a record of version 4.
const goldenChanges = "9b04a16201c41001000000000000000000000000000000a131a0c200c2a3736574ce006ddd00"

// goldenQuota is a record of version 6.
const goldenQuota = "9d06a16201c41001000000000000000000000000000000a131a0c200c2a3736574ce006ddd00c3cf0000000500000000"

// goldenStrict is a record of version 5.
const goldenStrict = "9c05a16201c41001000000000000000000000000000000a131a0c200c2a3736574ce006ddd00c3"

func TestGoldenRecord(t *testing.T) {
	want := record{"carts", Properties{
		R: "2", W: "quorum", LastWriteWins: true, TTL: 24 * time.Hour,
		Version: Version{Stamp: vclock.Stamp(0x100020003), Node: ring.NodeID{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16}},
	}}
	if got := hex.EncodeToString(want.Bytes()); got != goldenRecord {
		t.Errorf("encoded as %s", got)
	}
	b, err := hex.DecodeString(goldenRecord)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := parseRecord(b); err != nil || got != want {
		t.Errorf("%+v, %v", got, err)
	}
}

// What nodes of two releases send each other during an upgrade.
func TestMessagesStay(t *testing.T) {
	r := record{"carts", Properties{R: "2", W: "quorum", LastWriteWins: true, TTL: time.Second, Version: Version{Stamp: 300, Node: ring.NodeID{1, 15: 2}}}}
	plain := record{"plain", Properties{Version: Version{Stamp: 1, Node: ring.NodeID{9}}}}
	w := newWorld(t, 1)
	answer := func(endpoint string, body []byte) []byte {
		answer, err := w.node(1).Handlers()[endpoint](t.Context(), ring.NodeID{2}, body)
		if err != nil {
			t.Fatal(err)
		}
		return answer
	}
	none := answer("buckets.all", spread.AfterBytes(""))
	if err := w.take(1, plain, r); err != nil {
		t.Fatal(err)
	}
	for _, m := range []struct {
		name, want string
		got        []byte
	}{
		{"page", "9301c2929801a56361727473cd012cc41001000000000000000000000000000002a132a671756f72756dc3cd03e89801a5706c61696e01c41009000000000000000000000000000000a0a0c200", answer("buckets.all", spread.AfterBytes(""))},
		{"empty page", "9301c290", none},
		{"after", "9201a56361727473", spread.AfterBytes("carts")},
		{"after none", "9201a0", spread.AfterBytes("")},
		{"digest", "6addc770175c8139831f16e7ca54f30b", answer("buckets.digest", nil)},
		{"names", "9301c392a56361727473a5706c61696e", namesBytes([]string{"carts", "plain"}, true)},
		{"no names", "9301c290", namesBytes(nil, false)},
	} {
		if got := hex.EncodeToString(m.got); got != m.want {
			t.Errorf("%s: %s, was %s", m.name, got, m.want)
		}
	}
}

// A property that a record leaves out is lost when a node restarts, and never reaches another node.
func TestEveryPropertyIsStored(t *testing.T) {
	want := record{"b", Properties{R: "1", W: "all", LastWriteWins: true, TTL: time.Hour, Session: true, Version: Version{Stamp: 1, Node: ring.NodeID{1}}}}
	want.Changes, want.Strict, want.MaxSize = MinChanges, true, 20<<30
	typed := want
	typed.LastWriteWins, typed.Type = false, crdt.Document // they exclude each other
	properties := reflect.ValueOf(want.Properties)
	for i := range properties.NumField() {
		if properties.Field(i).IsZero() && reflect.ValueOf(typed.Properties).Field(i).IsZero() {
			t.Errorf("give %s a value here", properties.Type().Field(i).Name)
		}
	}
	for _, want := range []record{want, typed} {
		if got, err := parseRecord(want.Bytes()); err != nil || got != want {
			t.Errorf("%+v came back as %+v, %v", want, got, err)
		}
	}
}

// A row that lacks one of these would stop a member with an older program, or hide the property from digests.
func TestEveryPropertyHasAWholeRow(t *testing.T) {
	if n := reflect.TypeFor[Patch]().NumField(); n != len(properties) {
		t.Errorf("Patch has %d fields, and the table has %d rows", n, len(properties))
	}
	first := slices.IndexFunc(properties, func(x property) bool { return x.name == "changes" }) // earlier rows have no prefix
	for i := first; i < len(properties); i++ {
		x := properties[i]
		if want := properties[i-1].format + 1; x.format != want {
			t.Errorf("%s has the format %d, want %d", x.name, x.format, want)
		}
		for _, earlier := range properties[:i] { // the first rows have empty values
			if x.feature == earlier.feature || x.tag == earlier.tag || x.prefix == earlier.prefix {
				t.Errorf("%s needs a feature, a tag and a prefix of its own", x.name)
				break
			}
		}
		if strings.HasPrefix(x.prefix, metaPrefix) {
			t.Errorf("the prefix of %s begins with %s, where older programs look", x.name, metaPrefix)
		}
	}
}

// Nodes of the first releases read only the first version. A later one would lose a property here.
func TestRecordsOfOtherVersions(t *testing.T) {
	plain := record{"b", Properties{R: "1", Version: Version{Stamp: 1, Node: ring.NodeID{1}}}}
	with := plain
	with.Session = true
	old, present := plain.Bytes(), with.Bytes()
	const golden = "9801a16201c41001000000000000000000000000000000a131a0c200"
	if got := hex.EncodeToString(old); got != golden {
		t.Errorf("without a session: %s", got)
	}
	if got := hex.EncodeToString(present); got != goldenSession {
		t.Errorf("with a session: %s", got)
	}
	plain.Type = crdt.Set
	if got := hex.EncodeToString(plain.Bytes()); got != goldenType {
		t.Errorf("with a type: %s", got)
	}
	plain.Changes = MinChanges
	if got := hex.EncodeToString(plain.Bytes()); got != goldenChanges {
		t.Errorf("with changes: %s", got)
	}
	plain.Strict = true
	if got := hex.EncodeToString(plain.Bytes()); got != goldenStrict {
		t.Errorf("with strict quorums: %s", got)
	}
	plain.MaxSize = 20 << 30
	if got := hex.EncodeToString(plain.Bytes()); got != goldenQuota {
		t.Errorf("with a quota: %s", got)
	}
	later := append(plain.Bytes(), 0xc3)
	later[0], later[1] = 0x9e, 7
	if r, err := parseRecord(later); err == nil {
		t.Errorf("a later version is read as %+v", r)
	}
}

func TestNewPropertiesWaitForAllMembers(t *testing.T) {
	patches := map[Feature]Patch{Sessions: {Session: new(true)}, Types: {Type: new("set")}, Feeds: {Changes: new(MinChanges)}}
	patches[StrictQuorums] = Patch{Strict: new(true)}
	patches[Quotas] = Patch{MaxSize: new(int64(1))}
	for feature, patch := range patches {
		older := map[Feature][]ring.NodeID{feature: {{3}, {2}}}
		d := testnet.New(1).Deps(1)
		g, err := New(Deps{
			Self: d.Self, Store: d.Store, Peers: d.Peers, Alive: d.Alive, Stamp: func() vclock.Stamp { return 1 },
			Lacking: func(f Feature) []ring.NodeID { return older[f] },
			Name:    func(id ring.NodeID) string { return "n" + string('0'+id[0]) },
		})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := g.Set(t.Context(), "b", patch); !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), "n2, n3") || len(g.Names()) > 0 {
			t.Errorf("%s with older members: %v", feature, err)
		}
		off := Patch{Session: new(false), Type: new(""), Changes: new(time.Duration), Strict: new(false), MaxSize: new(int64)}
		if _, err := g.Set(t.Context(), "b", off); err != nil {
			t.Errorf("%s switched off: %v", feature, err)
		}
		clear(older)
		if _, err := g.Set(t.Context(), "b", patch); err != nil || len(g.Names()) == 0 {
			t.Errorf("%s: %v", feature, err)
		}
		older[Quotas] = []ring.NodeID{{2}}
		if _, err := g.Set(t.Context(), "b", Patch{MaxSize: new(int64(2))}); (err == nil) != (feature == Quotas) {
			t.Errorf("%s, and then a quota after a member has gone back: %v", feature, err)
		}
	}
}

// A member is put back to a program that lacks some properties of a bucket. It must not lose the other properties, nor those of other
// buckets. When it is brought up to date again, it learns the rest.
func TestNewPropertiesLeaveAnOlderProgramTheRest(t *testing.T) {
	w := newWorld(t, 2)
	var lacks []Feature
	d := w.Deps(1)
	present, err := New(Deps{
		Self: d.Self, Store: d.Store, Peers: d.Peers, Alive: d.Alive, Stamp: func() vclock.Stamp { return 1 },
		Outdated: func(f Feature) []ring.NodeID {
			if slices.Contains(lacks, f) {
				return d.Alive()
			}
			return nil
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	w.Serve(1, present.Handlers())
	patch := Patch{Session: new(true), Type: new("set"), R: new("all"), Changes: new(MaxChanges), Strict: new(true)}
	if missing, err := present.Set(t.Context(), "b", patch); err != nil || len(missing) > 0 {
		t.Fatalf("missing %v, %v", missing, err)
	}
	w.Disk(2).Data = map[string][]byte{} // the older program cannot read what the present one had stored
	features := []Feature{Sessions, Types, Feeds, StrictQuorums}
	for known := range len(features) + 1 {
		lacks = features[known:]
		w.restart(2)
		w.node(2).Sync(t.Context())
		if got := w.node(2).Get("b"); got.R != "all" || got.Session == slices.Contains(lacks, Sessions) || (got.Type == "") != slices.Contains(lacks, Types) {
			t.Errorf("a member without %v has %+v", lacks, got)
		}
		if got := w.node(2).Get("b"); (got.Changes == 0) != slices.Contains(lacks, Feeds) || got.Strict == slices.Contains(lacks, StrictQuorums) {
			t.Errorf("a member without %v has %+v", lacks, got)
		}
		present.Sync(t.Context())
		if got := present.Get("b"); !got.Session || !got.Strict || got.Changes == 0 || got.Type != crdt.Set {
			t.Errorf("beside a member without %v, the others have %+v", lacks, got)
		}
	}
}

// A new member restarts, and asks for the properties before gossip has told of its new start. It serves with what it gets.
func TestARestartedMemberGetsAllProperties(t *testing.T) {
	w := newWorld(t, 2)
	var unconfirmed []ring.NodeID
	d := w.Deps(1)
	present, err := New(Deps{
		Self: d.Self, Store: d.Store, Peers: d.Peers, Alive: d.Alive, Stamp: func() vclock.Stamp { return 1 },
		Lacking: func(Feature) []ring.NodeID { return unconfirmed }, Outdated: func(Feature) []ring.NodeID { return nil },
	})
	if err != nil {
		t.Fatal(err)
	}
	w.Serve(1, present.Handlers())
	if _, err := present.Set(t.Context(), "b", Patch{Type: new("set"), Changes: new(MaxChanges)}); err != nil {
		t.Fatal(err)
	}
	w.Disk(2).Data, unconfirmed = map[string][]byte{}, d.Alive()
	w.restart(2)
	w.node(2).Sync(t.Context())
	if got := w.node(2).Get("b"); got.Type != crdt.Set || got.Changes != MaxChanges {
		t.Errorf("the member has %+v", got)
	}
}

// An older program refuses a whole page that has the word local or each, so it is sent quorum.
func TestWordsOfRegionsAndOlderPrograms(t *testing.T) {
	w := newWorld(t, 2)
	var older []ring.NodeID
	d := w.Deps(1)
	present, err := New(Deps{
		Self: d.Self, Store: d.Store, Peers: d.Peers, Alive: d.Alive, Stamp: func() vclock.Stamp { return 1 },
		Lacking: func(Feature) []ring.NodeID { return older }, Name: func(ring.NodeID) string { return "n2" },
		Outdated: func(Feature) []ring.NodeID { return older },
	})
	if err != nil {
		t.Fatal(err)
	}
	w.Serve(1, present.Handlers())
	older = d.Alive()
	for _, patch := range []Patch{{R: new("Local")}, {W: new("each")}} {
		if _, err := present.Set(t.Context(), "b", patch); !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), "n2") {
			t.Errorf("with an older member: %v", err)
		}
	}
	older = nil
	if _, err := present.Set(t.Context(), "b", Patch{R: new("local"), W: new("each")}); err != nil {
		t.Fatal(err)
	}
	w.Disk(2).Data = map[string][]byte{} // the older program cannot read what the present one had stored
	for _, want := range []string{"quorum quorum", "local each"} {
		if older = nil; want != "local each" {
			older = d.Alive()
		}
		w.restart(2)
		w.node(2).Sync(t.Context())
		present.Sync(t.Context())
		if got, own := w.node(2).Get("b"), present.Get("b"); got.R+" "+got.W != want || own.R != "local" || own.W != "each" {
			t.Errorf("the member has %+v, want %s; the others have %+v", got, want, own)
		}
	}
}

func TestMalformed(t *testing.T) {
	good := record{"b", Properties{R: "1", Version: Version{Stamp: 1, Node: ring.NodeID{1}}}}
	for name, change := range map[string]func(*record){
		"bucket":       func(r *record) { r.bucket = "a b" },
		"r":            func(r *record) { r.R = "x" },
		"r as written": func(r *record) { r.R = "ONE" },
		"type":         func(r *record) { r.Type = "list" },
		"type and lww": func(r *record) { r.Type, r.LastWriteWins = crdt.Set, true },
		"w":            func(r *record) { r.W = "0" },
		"stamp":        func(r *record) { r.Version.Stamp = 1<<63 + 1 },
		"no stamp":     func(r *record) { r.Version.Stamp = 0 },
		"node":         func(r *record) { r.Version.Node = ring.NodeID{} },
		"ttl":          func(r *record) { r.TTL = 2 * MaxTTL },
	} {
		r := good
		change(&r)
		if _, err := parseRecord(r.Bytes()); !errors.Is(err, wire.ErrMalformed) {
			t.Errorf("%s: %v", name, err)
		}
	}
	w := newWorld(t, 1)
	for endpoint, h := range w.node(1).Handlers() {
		if _, err := h(t.Context(), ring.NodeID{2}, []byte{0xc1}); err == nil && endpoint != "buckets.digest" {
			t.Errorf("%s takes garbage", endpoint)
		}
	}
}

func FuzzCodec(f *testing.F) {
	r := record{"carts", Properties{R: "2", TTL: time.Second, Version: Version{Stamp: 5, Node: ring.NodeID{1}}}}
	f.Add(r.Bytes())
	f.Add(namesBytes([]string{"a", "b"}, true))
	f.Fuzz(func(t *testing.T, b []byte) {
		if r, err := parseRecord(b); err == nil {
			if again, err := parseRecord(r.Bytes()); err != nil || again != r {
				t.Fatalf("%+v came back as %+v, %v", r, again, err)
			}
		}
		if names, more, err := parseNames(b); err == nil {
			if again, _, err := parseNames(namesBytes(names, more)); err != nil || !slices.Equal(again, names) {
				t.Fatalf("%q came back as %q, %v", names, again, err)
			}
		}
	})
}
