package spread_test

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/dunlindb/dunlin/internal/catalog/spread"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/internal/proof/peernet"
	"github.com/dunlindb/dunlin/internal/proof/testnet"
	"github.com/dunlindb/dunlin/internal/wire"
	"github.com/dunlindb/dunlin/ring"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// note is a record that grows: the longer text wins.
type note struct{ name, text string }

func (n note) Name() string     { return n.name }
func (n note) Bytes() []byte    { return wire.Marshal(&n.name, wire.Max(1<<20, &n.text)) }
func (n note) Identity() []byte { return n.Bytes() }

func parseNote(b []byte) (n note, err error) {
	err = wire.Unmarshal(b, &n.name, wire.Max(1<<20, &n.text))
	return n, err
}

func longer(a, b note) note {
	if len(b.text) > len(a.text) {
		return b
	}
	return a
}

// start has the i-th node serve what its disk holds.
func start(t testing.TB, w *testnet.Network, i int) *spread.Table[note] {
	t.Helper()
	table, err := spread.New(w.Deps(i), spread.Kind[note]{What: "notes", Stored: "note/", Endpoints: "notes.", Most: 100, Parse: parseNote, Merge: longer})
	if err != nil {
		t.Fatal(err)
	}
	w.Serve(i, table.Handlers())
	return table
}

func write(text string) func(note, bool) (note, error) {
	return func(old note, _ bool) (note, error) { return note{"n", old.text + text}, nil }
}

func TestChangeNamesAllWhoMissIt(t *testing.T) {
	w := testnet.New(4)
	var tables []*spread.Table[note]
	for i := range 4 {
		tables = append(tables, start(t, w, i+1))
	}
	w.Serve(2, nil) // an older program
	w.Cut(true, 4)  // noticed: node 4 is down
	missing, err := tables[0].Change(t.Context(), "n", write("x"))
	if want := []ring.NodeID{testnet.ID(2), testnet.ID(4)}; err != nil || !slices.Equal(missing, want) {
		t.Errorf("missing %v, %v; want %v", missing, err, want)
	}
	if got := tables[0].Sync(t.Context()); got != 2 {
		t.Errorf("heard %d nodes, want the older one, too", got)
	}
	if tables[2].All()["n"].text != "x" || len(tables[3].All()) != 0 {
		t.Errorf("node 3 holds %v, node 4 %v", tables[2].All(), tables[3].All())
	}
}

// What must hold does so on a node whose disk is full. The node saves it once there is room.
func TestFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := testnet.New(2)
		full, other := start(t, w, 1), start(t, w, 2)
		w.Disk(1).Err = errors.New("disk full")
		if _, err := full.Change(t.Context(), "n", write("x")); err == nil || len(full.All()) != 0 {
			t.Errorf("a change that is not saved: %v, %v", full.All(), err)
		}
		missing, err := full.Insist(t.Context(), "n", write("x"))
		if err != nil || !slices.Equal(missing, []ring.NodeID{testnet.ID(1)}) || full.All()["n"].text != "x" || other.All()["n"].text != "x" {
			t.Errorf("here %v, there %v, missing %v, %v", full.All(), other.All(), missing, err)
		}
		missing, err = other.Change(t.Context(), "n", write("y"))
		if err != nil || !slices.Equal(missing, []ring.NodeID{testnet.ID(1)}) || full.All()["n"].text != "xy" {
			t.Errorf("from a peer: %v, missing %v, %v", full.All(), missing, err)
		}
		w.Disk(1).Err = nil
		w.Cut(false, 1) // no peer helps
		full.Start()
		time.Sleep(time.Minute)
		full.Close()
		w.Heal()
		if again := start(t, w, 1); again.All()["n"].text != "xy" {
			t.Errorf("after a restart: %v", again.All())
		}
		before := w.Calls("notes.all")
		if full.Sync(t.Context()) != 1 || w.Calls("notes.all") != before {
			t.Error("nodes that hold the same, and have saved it, exchange pages")
		}
	})
}

// A new member that crashes right after it has joined must still know the records.
func TestSyncFromCountsOnlyWhatIsStored(t *testing.T) {
	w := testnet.New(2)
	w.Disk(2).Data["note/n"] = note{"n", "x"}.Bytes()
	joiner := start(t, w, 1)
	start(t, w, 2)
	old := []ring.NodeID{testnet.ID(2)}
	w.Disk(1).Err = errors.New("disk full")
	for try := range 2 { // at the second try, the digests are equal
		if heard := joiner.SyncFrom(t.Context(), old); heard != 0 {
			t.Errorf("try %d with a full disk counts %d peers", try, heard)
		}
	}
	w.Disk(1).Err = nil
	if heard := joiner.SyncFrom(t.Context(), old); heard != 1 {
		t.Errorf("%d peers counted with room on the disk", heard)
	}
	if again := start(t, w, 1); again.All()["n"].text != "x" {
		t.Errorf("after a restart: %v", again.All())
	}
}

// A node that stops for good gives a peer what the peer does not know, and nothing else. What no peer takes does not hold it up.
func TestHandOver(t *testing.T) {
	w := testnet.New(2)
	put := func(i int, name, text string) { w.Disk(i).Data["note/"+name] = note{name, text}.Bytes() }
	put(1, "alone", "x")
	put(1, "newer", "xy")
	put(1, "older", "x")
	put(1, "same", "x")
	put(2, "newer", "x")
	put(2, "older", "xy")
	put(2, "same", "x")
	leaver, peer := start(t, w, 1), start(t, w, 2)
	w.Cut(false, 1)
	if _, err := leaver.HandOver(t.Context(), testnet.ID(2)); !errors.Is(err, peernet.ErrBroken) {
		t.Errorf("cut off: %v", err)
	}
	w.Heal()
	digest, err := leaver.HandOver(t.Context(), testnet.ID(2))
	if err != nil || digest != leaver.Digest() || w.Calls("notes.put") != 2 {
		t.Errorf("%d records sent, %v", w.Calls("notes.put"), err)
	}
	for name, text := range map[string]string{"alone": "x", "newer": "xy", "older": "xy", "same": "x"} {
		if got := peer.All()[name].text; got != text {
			t.Errorf("%s: %q, want %q", name, got, text)
		}
	}
	put(1, "another", "x")
	leaver = start(t, w, 1)
	w.Disk(2).Err = errors.New("disk full")
	if _, err := leaver.HandOver(t.Context(), testnet.ID(2)); err != nil {
		t.Errorf("to a full disk: %v", err)
	}
}

// A peer with an older program has no such records. A node that stops for good must not take them for known there.
func TestNothingIsHandedOverToAnOlderProgram(t *testing.T) {
	w := testnet.New(2)
	w.Disk(1).Data["note/n"] = note{"n", "x"}.Bytes()
	leaver := start(t, w, 1)
	w.Serve(2, nil)
	if _, err := leaver.HandOver(t.Context(), testnet.ID(2)); !errors.Is(err, spread.ErrOlder) {
		t.Errorf("handed over: %v", err)
	}
}

// Large records do not add up to a message that no node takes.
func TestPagesHaveABound(t *testing.T) {
	w := testnet.New(2)
	for i := range 40 {
		n := note{string([]byte{'a' + byte(i/10), 'a' + byte(i%10)}), string(make([]byte, 1<<17))}
		w.Disk(1).Data["note/"+n.name] = n.Bytes()
	}
	start(t, w, 1)
	reader := start(t, w, 2)
	if reader.Sync(t.Context()) != 1 || len(reader.All()) != 40 {
		t.Errorf("%d of 40 came", len(reader.All()))
	}
	if got := w.Calls("notes.all"); got != 2 {
		t.Errorf("%d pages, want 2", got)
	}
}

// A peer that answers garbage, or the same page for ever, changes nothing and ends.
func TestMalformedPages(t *testing.T) {
	page := func(more bool, names ...string) []byte {
		var notes []wire.Message
		for _, name := range names {
			notes = append(notes, note{name, ""}.Bytes())
		}
		return wire.Marshal(1, &more, &notes)
	}
	for name, answer := range map[string][]byte{
		"garbage": {0xc1}, "out of order": page(false, "b", "a"), "twice": page(false, "a", "a"), "empty, and more": page(true),
		"the same page again": page(true, "a"), "no name": page(false, ""),
	} {
		w := testnet.New(2)
		reader := start(t, w, 1)
		w.Serve(2, map[string]peer.Handler{
			"notes.digest": func(context.Context, ring.NodeID, []byte) ([]byte, error) { return nil, nil },
			"notes.all":    func(context.Context, ring.NodeID, []byte) ([]byte, error) { return answer, nil },
		})
		if got := reader.Sync(t.Context()); got != 0 || len(reader.All()) > 1 {
			t.Errorf("%s: taken from %d, %v", name, got, reader.All())
		}
	}
}

func FuzzHandlers(f *testing.F) {
	w := testnet.New(1)
	table := start(f, w, 1)
	f.Add(note{"n", "text"}.Bytes())
	f.Add(spread.AfterBytes("n"))
	f.Fuzz(func(t *testing.T, in []byte) {
		for endpoint, h := range table.Handlers() {
			_, err := h(t.Context(), testnet.ID(2), in)
			if err != nil && !errors.Is(err, wire.ErrMalformed) && !errors.Is(err, spread.ErrTooMany) {
				t.Errorf("%s: %v", endpoint, err)
			}
		}
		if after, err := spread.ParseAfter(in); err == nil && !bytes.Equal(spread.AfterBytes(after), in) {
			t.Errorf("%x became %q", in, after)
		}
	})
}
