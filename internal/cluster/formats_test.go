package cluster

import (
	"bytes"
	"encoding/hex"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dunlindb/dunlin/internal/cluster/epochs"
	"github.com/dunlindb/dunlin/internal/wire"
	"github.com/dunlindb/dunlin/ring"
)

var rewrite = flag.Bool("rewrite", false, "write the golden file anew; a changed file is a changed format")

// samples are of every format that this package stores or sends, each with what reads it and writes it again.
func samples() []struct {
	name  string
	bytes []byte
	again func([]byte) ([]byte, error)
} {
	full, vote := sampleMeta(), sampleVote()
	full.Progress = epochs.Progress{Ack: 300, Sync: 200, SyncAck: 100}
	layout := vote.layout()
	peers := []peerRecord{
		{ID: nodeID("b"), Name: "b", HTTPAddr: "h:1", RPCAddr: "r:1", GossipAddr: "g:1", Zone: "z", Weight: 3, Start: 1 << 63, Capabilities: CapRetries},
		{ID: nodeID("c"), Name: "c"},
	}
	seen := map[ring.NodeID]uint64{nodeID("b"): 300, nodeID("a"): 1<<64 - 1}
	table := epochs.Table{nodeID("b"): {Ack: 3, Sync: 2, SyncAck: 1}, nodeID("a"): {Ack: 1 << 40, Sync: 300, SyncAck: 0}}
	h := hello{
		ID: nodeID("a"), Cluster: "dunlin", ClusterID: digest{4}, Starts: []uint64{1, 1 << 63}, Lineages: [][16]byte{{1}, {2}},
		Journal: true, Frame: 300, AtStarts: []uint64{1 << 63, 300},
	}
	regional := sampleRegionalVote()
	whole := *sampleBody()
	whole.Progress = table.Encode()
	return []struct {
		name  string
		bytes []byte
		again func([]byte) ([]byte, error)
	}{
		{"meta", full.encode(), again(decodeMeta, func(m meta) []byte { return m.encode() })},
		{"empty meta", (&meta{Name: "a"}).encode(), again(decodeMeta, func(m meta) []byte { return m.encode() })},
		{"body", whole.encode(), again(decodeBody, (*body).encode)},
		{"empty body", (&body{Name: "a", Cluster: "dunlin"}).encode(), again(decodeBody, (*body).encode)},
		{"hello", h.encode(), again(decodeHello, (*hello).encode)},
		{"short hello", (&hello{Cluster: "dunlin", Starts: []uint64{1}}).encode(), again(decodeHello, (*hello).encode)},
		{"vote", vote.encode(), again(decodeVote, (*voteBody).encode)},
		{"starts", encodeStarts([]uint64{1, 300, 1<<64 - 1}), again(decodeStarts, encodeStarts)},
		{"no starts", encodeStarts(nil), again(decodeStarts, encodeStarts)},
		{"seen", encodeSeen(seen), again(decodeSeen, encodeSeen)},
		{"peers", encodePeers(peers), again(decodePeers, encodePeers)},
		{"no peers", encodePeers(nil), again(decodePeers, encodePeers)},
		{"capabilities", encodeCapabilities(peers), again(decodeCapabilities, encodeCapabilities)},
		{"progress", table.Encode(), again(epochs.DecodeTable, epochs.Table.Encode)},
		{"epochs", epochs.State{Layouts: []ring.Layout{layout}, Settled: 1, Table: table}.Encode(), again(epochs.Decode, epochs.State.Encode)},
		{"frame", frameMessage{start: 1 << 63, frame: 300}.encode(), again(decodeFrame, frameMessage.encode)},
		{"join", (&joinRequest{member: vote.Founders[0], replace: true}).encode(), again(decodeJoin, func(j joinRequest) []byte { return j.encode() })},
		{"promise", (&promise{proposer: nodeID("a"), layout: layout}).encode(), again(decodePromise, (*promise).encode)},
		{"force", (&forceMessage{kind: forceAsk, layout: layout}).encode(), again(decodeForce, func(m forceMessage) []byte { return m.encode() })},
		{"promised", encodePromised(true), again(decodePromised, encodePromised)},
		{"meta with a region", sampleRegionalMeta().encode(), again(decodeMeta, func(m meta) []byte { return m.encode() })},
		{"vote with regions", regional.encode(), again(decodeVote, (*voteBody).encode)},
		{"join with a region", (&joinRequest{member: regional.Founders[0]}).encode(), again(decodeJoin, func(j joinRequest) []byte { return j.encode() })},
	}
}

func again[T any](decode func([]byte) (T, error), encode func(T) []byte) func([]byte) ([]byte, error) {
	return func(b []byte) ([]byte, error) {
		v, err := decode(b)
		if err != nil {
			return nil, err
		}
		return encode(v), nil
	}
}

// Directories of earlier releases must stay readable, and nodes of two releases must understand each other.
func TestFormatsStay(t *testing.T) {
	var text strings.Builder
	for _, s := range samples() {
		fmt.Fprintf(&text, "%s: %x\n", s.name, s.bytes)
		if got, err := s.again(s.bytes); err != nil || !bytes.Equal(got, s.bytes) {
			t.Errorf("%s came back as %x, %v", s.name, got, err)
		}
	}
	path := filepath.Join("testdata", "formats.txt")
	if *rewrite {
		if err := os.WriteFile(path, []byte(text.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(want), text.String()); diff != "" {
		t.Errorf("a format has changed (-want +got):\n%s", diff)
	}
}

// No format is read half, nor with anything behind it.
func TestCutFormatsAreRefused(t *testing.T) {
	for _, s := range samples() {
		for n := 1; n < len(s.bytes); n++ {
			if _, err := s.again(s.bytes[:n]); err == nil {
				t.Errorf("%s: %d of %d bytes are accepted", s.name, n, len(s.bytes))
			}
		}
		if _, err := s.again(append(s.bytes, 0)); err == nil {
			t.Errorf("%s: a byte more is accepted", s.name)
		}
	}
}

// Nodes of the earliest release that can be upgraded still send these.
func TestEarlierFormatsAreRead(t *testing.T) {
	b, err := hex.DecodeString("9e01" + hex.EncodeToString(sampleMeta().encode()[2:len(sampleMeta().encode())-1]))
	if err != nil {
		t.Fatal(err)
	}
	want := *sampleMeta()
	want.Capabilities = 0
	if m, err := decodeMeta(b); err != nil || m != want {
		t.Errorf("meta: %+v, %v", m, err)
	}
	h := hello{ID: nodeID("a"), Cluster: "dunlin", Starts: []uint64{1}, Lineages: [][16]byte{{1}}}
	b = h.encode()
	b = append([]byte{0x96, 2}, b[2:len(b)-3]...)
	if got, err := decodeHello(b); err != nil || !cmp.Equal(*got, h) {
		t.Errorf("hello: %+v, %v", got, err)
	}
	if _, err := decodeHello(append([]byte{0x96, 1}, b[2:]...)); err == nil {
		t.Error("a hello that is too old is accepted")
	}
}

// Founders compare this hash, also with those of another release.
func TestTheFoundingHashIsStable(t *testing.T) {
	cfg := &Config{Cluster: "dunlin", Partitions: 1024, N: 3, Name: "b", Seeds: []Seed{{Name: "b"}, {Name: "a"}}}
	const want = "5960bfa3f356e5d860cd4374834ed491"
	if got := founding(cfg); fmt.Sprintf("%x", got[:]) != want {
		t.Fatalf("founding hash %x, was %s", got[:], want)
	}
}

func TestLengthsAboveTheirBoundsAreRefused(t *testing.T) {
	long := strings.Repeat("x", 1<<10)
	change := func(f func(*meta)) []byte { m := sampleMeta(); f(m); return m.encode() }
	state := func(f func(*body)) []byte { b := sampleBody(); f(b); return b.encode() }
	greet := func(f func(*hello)) []byte {
		h := &hello{Cluster: "dunlin", Starts: []uint64{1}}
		f(h)
		return h.encode()
	}
	member := func(f func(*ring.Member)) []byte {
		j := &joinRequest{member: sampleVote().Founders[0]}
		f(&j.member)
		return j.encode()
	}
	known := func(f func(*peerRecord)) []byte {
		p := peerRecord{Name: "b"}
		f(&p)
		return encodePeers([]peerRecord{p})
	}
	decoders := map[string]func([]byte) ([]byte, error){}
	for _, s := range samples() {
		decoders[s.name] = s.again
	}
	for i, c := range []struct {
		format string
		bytes  []byte
	}{
		{"meta", change(func(m *meta) { m.Name = long[:MaxName+1] })},
		{"meta", change(func(m *meta) { m.Name = "" })},
		{"meta", change(func(m *meta) { m.HTTPAddr = long[:MaxAddress+1] })},
		{"meta", change(func(m *meta) { m.RPCAddr = long[:MaxAddress+1] })},
		{"meta", change(func(m *meta) { m.Zone = long[:MaxZone+1] })},
		{"meta", change(func(m *meta) { m.Weight = maxWeight + 1 })},
		{"body", state(func(b *body) { b.Name = "a b" })},
		{"body", state(func(b *body) { b.Cluster = "" })},
		{"body", state(func(b *body) { b.Partitions = ring.MaxPartitions + 1 })},
		{"body", state(func(b *body) { b.N = ring.MaxN + 1 })},
		{"body", state(func(b *body) { b.Listed = []string{"a", "a b"} })},
		{"body", state(func(b *body) { b.Listed = strings.Split(long[:maxSeeds+1], "") })},
		{"body", state(func(b *body) { b.Vote = make([]byte, maxVoteLen+1) })},
		{"body", state(func(b *body) { b.Layout = make([]byte, maxLayoutLen+1) })},
		{"body", state(func(b *body) { b.Progress = make([]byte, maxProgress+1) })},
		{"hello", greet(func(h *hello) { h.Cluster = "" })},
		{"hello", greet(func(h *hello) { h.Starts = nil })},
		{"hello", greet(func(h *hello) { h.Starts = make([]uint64, maxStarts+1) })},
		{"hello", greet(func(h *hello) { h.Lineages = make([][16]byte, ring.MaxLineages+1) })},
		{"hello", greet(func(h *hello) { h.AtStarts = make([]uint64, 2*maxFound+1) })},
		{"join", member(func(m *ring.Member) { m.Name = "" })},
		{"join", member(func(m *ring.Member) { m.Zone = long[:MaxZone+1] })},
		{"join", member(func(m *ring.Member) { m.Weight = maxWeight + 1 })},
		{"starts", encodeStarts(make([]uint64, maxStarts+1))},
		{"peers", known(func(p *peerRecord) { p.Name = "" })},
		{"peers", known(func(p *peerRecord) { p.GossipAddr = long[:MaxAddress+1] })},
		{"peers", known(func(p *peerRecord) { p.Weight = maxWeight + 1 })},
		{"peers", encodePeers(slices.Repeat([]peerRecord{{Name: "b"}}, maxPeers+1))},
		{"force", (&forceMessage{kind: forceHold + 1, layout: sampleVote().layout()}).encode()},
	} {
		if _, err := decoders[c.format](c.bytes); !errors.Is(err, wire.ErrMalformed) {
			t.Errorf("%d, %s: %v", i, c.format, err)
		}
	}
	most := greet(func(h *hello) { h.Starts, h.Lineages = make([]uint64, maxStarts), make([][16]byte, ring.MaxLineages) })
	if _, err := decodeHello(most); err != nil {
		t.Errorf("the largest hello: %v", err)
	}
	most = state(func(b *body) {
		b.Listed, b.Vote, b.Layout, b.Progress = strings.Split(long[:maxSeeds], ""), make([]byte, maxVoteLen), make([]byte, maxLayoutLen), make([]byte, maxProgress)
	})
	if _, err := decodeBody(most); err != nil {
		t.Errorf("the largest state: %v", err)
	}
	if _, err := decodePeers(encodePeers(slices.Repeat([]peerRecord{{Name: long[:MaxName]}}, maxPeers))); err != nil {
		t.Errorf("the most peers: %v", err)
	}
}
