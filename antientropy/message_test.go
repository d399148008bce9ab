package antientropy

import (
	"bytes"
	"encoding/hex"
	"errors"
	"testing"

	"github.com/dunlindb/dunlin/internal/model/replica"

	"github.com/google/go-cmp/cmp"

	"github.com/dunlindb/dunlin/internal/wire"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

func testObject() vclock.Object {
	dot := vclock.Dot{Actor: vclock.Actor{Node: [16]byte{1}, Birth: vclock.Birth{Millis: 5, Rand: 6}}, Counter: 3}
	return vclock.Object{
		Context:  vclock.VersionVector{dot},
		Siblings: []vclock.Sibling{{Dot: dot, Value: []byte("v"), ContentType: "text/plain", Stamp: 7}},
	}
}

func testKeysReply() keysReply {
	return keysReply{lists: []list{
		{entries: []replica.KeyEntry{
			{Bucket: "a", Key: "1", Digest: vclock.Digest{1}, Incomplete: true},
			{Bucket: "a", Key: "2", Digest: vclock.Digest{2}, Corrupt: true},
			{Bucket: "b", Key: "1", Digest: vclock.Digest{3}, Removing: true},
		}},
		{},
		{entries: []replica.KeyEntry{{Bucket: "a", Key: "9"}}, more: true},
	}}
}

func TestMessagesRoundTrip(t *testing.T) {
	same := func(name string, want, got any, err error) {
		t.Helper()
		d := cmp.Diff(want, got, cmp.AllowUnexported(rootsRequest{}, rootsReply{}, leavesRequest{}, leavesReply{}, keysRequest{},
			span{}, keysReply{}, list{}, objectsRequest{}, named{}, fetchReply{}, found{}, pushReply{}))
		if err != nil || d != "" {
			t.Errorf("%s: %v %s", name, err, d)
		}
	}
	rr := rootsRequest{epoch: 3, asked: bitmap{5}, roots: bytes.Repeat([]byte{9}, 32)}
	got, err := decodeRootsRequest(rr.encode())
	same("roots", rr, got, err)
	ra := rootsReply{flags: []byte{0, rootDiffers, rootNotReady | rootDamaged}}
	got2, err := decodeRootsReply(ra.encode())
	same("roots reply", ra, got2, err)
	lr := leavesRequest{epoch: 3, partitions: []int{0, 65535}}
	got3, err := decodeLeavesRequest(lr.encode())
	same("leaves", lr, got3, err)
	la := leavesReply{sums: []*[replica.Leaves]replica.Sum{nil, {0: {1}, 255: {2}}}}
	got4, err := decodeLeavesReply(la.encode())
	same("leaves reply", la, got4, err)
	kr := keysRequest{epoch: 3, spans: []span{{1, replica.AllLeaves, replica.Cursor{}}, {2, 255, replica.Cursor{Bucket: "b", Key: "k"}}}}
	got5, err := decodeKeysRequest(kr.encode())
	same("keys", kr, got5, err)
	ka := testKeysReply()
	got6, err := decodeKeysReply(ka.encode())
	same("keys reply", ka, got6, err)
	fr := objectsRequest{epoch: 3, limit: 77, fetch: []replica.Cursor{{Bucket: "b", Key: "k"}}}
	got7, err := decodeObjectsRequest(fr.encode())
	same("fetch", fr, got7, err)
	pr := objectsRequest{epoch: 3, kind: objectsPush, push: []named{{"b", "k", 9, testObject()}}}
	got8, err := decodeObjectsRequest(pr.encode())
	same("push", pr, got8, err)
	fa := fetchReply{found: []found{{foundObject, 4, testObject()}, {state: foundCorrupt}}}
	got9, err := decodeFetchReply(fa.encode())
	same("fetch reply", fa, got9, err)
	pa := pushReply{states: []byte{pushMerged, pushStale, pushRefused}}
	got10, err := decodePushReply(pa.encode())
	same("push reply", pa, got10, err)
}

// Nodes of two releases exchange these.
func TestFormatsStay(t *testing.T) {
	keys := testKeysReply()
	for _, f := range []struct {
		name, want string
		got        []byte
	}{
		{"roots", "9502cd012cc3c40105c4200909090909090909090909090909090909090909090909090909090909090909", (&rootsRequest{epoch: 300, settled: true, asked: bitmap{5}, roots: bytes.Repeat([]byte{9}, 32)}).encode()},
		{"no roots", "950200c2c400c400", (&rootsRequest{}).encode()},
		{"roots reply", "9202c403000106", (&rootsReply{flags: []byte{0, rootDiffers, rootNotReady | rootDamaged}}).encode()},
		{"empty roots reply", "9202c400", (&rootsReply{}).encode()},
		{"leaves", "9302cd012c9300ccc8ce00011170", (&leavesRequest{epoch: 300, partitions: []int{0, 200, 70000}}).encode()},
		{"no leaves", "93020090", (&leavesRequest{}).encode()},
		{"push reply", "9302c402000192cd012ccf1000000000000000", (&pushReply{states: []byte{pushMerged, pushStale}, rounds: []uint64{300, 1 << 60}}).encode()},
		{"empty push reply", "9302c40090", (&pushReply{}).encode()},
		{"leaves reply", "920291c400", (&leavesReply{sums: make([]*[replica.Leaves]replica.Sum, 1)}).encode()},
		{"keys", "9302cd012c98ce0001117000a0a002cd0100a162a16b", (&keysRequest{epoch: 300, spans: []span{{70000, replica.AllLeaves, replica.Cursor{}}, {2, 255, replica.Cursor{Bucket: "b", Key: "k"}}}}).encode()},
		{"keys reply", "920296c29ca161a131c4100100000000000000000000000000000001a0a132c4100200000000000000000000000000000002a162a131c4100300000000000000000000000000000004c290c394a161a139c4100000000000000000000000000000000000", keys.encode()},
		{"fetch", "96020300cd012c910792a162a16b", (&objectsRequest{epoch: 3, limit: 300, fetch: []replica.Cursor{{Bucket: "b", Key: "k"}}, rounds: []uint64{7}}).encode()},
		{"push", "96020301009094a162a16b09940192c42001000000000000000000000000000000000000000000000500000000000000060391990003000700c41000000000000000000000000000000000c41000000000000000000000000000000000aa746578742f706c61696ec4017690", (&objectsRequest{epoch: 3, kind: objectsPush, push: []named{{"b", "k", 9, testObject()}}}).encode()},
		{"fetch reply", "9202960104940192c42001000000000000000000000000000000000000000000000500000000000000060391990003000700c41000000000000000000000000000000000c41000000000000000000000000000000000aa746578742f706c61696ec401769002009401909090", (&fetchReply{found: []found{{foundObject, 4, testObject()}, {state: foundCorrupt}}}).encode()},
	} {
		if got := hex.EncodeToString(f.got); got != f.want {
			t.Errorf("%s: %s, was %s", f.name, got, f.want)
		}
	}
}

func TestMalformedMessages(t *testing.T) {
	for name, c := range map[string]struct {
		bytes  []byte
		decode func([]byte) error
	}{
		"roots":       {(&rootsRequest{epoch: 3, asked: bitmap{5}, roots: make([]byte, 32)}).encode(), failure(decodeRootsRequest)},
		"roots reply": {(&rootsReply{flags: []byte{1}}).encode(), failure(decodeRootsReply)},
		"leaves":      {(&leavesRequest{epoch: 3, partitions: []int{1}}).encode(), failure(decodeLeavesRequest)},
		"push reply":  {(&pushReply{states: []byte{1}, rounds: []uint64{1}}).encode(), failure(decodePushReply)},
	} {
		for n := range c.bytes {
			if err := c.decode(c.bytes[:n]); !errors.Is(err, wire.ErrMalformed) {
				t.Errorf("%s cut to %d bytes: %v", name, n, err)
			}
		}
		if err := c.decode(append(c.bytes, 0)); !errors.Is(err, wire.ErrMalformed) {
			t.Errorf("%s with a byte more: %v", name, err)
		}
		c.bytes[1]++
		if err := c.decode(c.bytes); !errors.Is(err, wire.ErrMalformed) {
			t.Errorf("%s of another version: %v", name, err)
		}
	}
	for name, err := range map[string]error{
		"roots in parts":         failure(decodeRootsRequest)((&rootsRequest{roots: make([]byte, 17)}).encode()),
		"too many roots":         failure(decodeRootsRequest)((&rootsRequest{roots: make([]byte, 16*ring.MaxPartitions+16)}).encode()),
		"too many partitions":    failure(decodeRootsRequest)((&rootsRequest{asked: make(bitmap, ring.MaxNumbered/8+1)}).encode()),
		"too many flags":         failure(decodeRootsReply)((&rootsReply{flags: make([]byte, ring.MaxPartitions+1)}).encode()),
		"too many leaves":        failure(decodeLeavesRequest)((&leavesRequest{partitions: make([]int, maxLeafPartitions+1)}).encode()),
		"leaves of no partition": failure(decodeLeavesRequest)((&leavesRequest{partitions: []int{ring.MaxNumbered}}).encode()),
		"too many pushed":        failure(decodePushReply)((&pushReply{states: make([]byte, maxObjects+1)}).encode()),
		"too many rounds":        failure(decodePushReply)((&pushReply{rounds: make([]uint64, maxObjects+1)}).encode()),
		"an unknown state":       failure(decodePushReply)((&pushReply{states: []byte{pushStates}}).encode()),
	} {
		if !errors.Is(err, wire.ErrMalformed) {
			t.Errorf("%s: %v", name, err)
		}
	}
	most := rootsRequest{asked: make(bitmap, ring.MaxNumbered/8), roots: make([]byte, 16*ring.MaxPartitions)}
	if _, err := decodeRootsRequest(most.encode()); err != nil {
		t.Errorf("the most roots: %v", err)
	}
}

func failure[T any](decode func([]byte) (T, error)) func([]byte) error {
	return func(b []byte) error { _, err := decode(b); return err }
}

// A peer's list that is out of order would make keys look as if they were missing.
func TestKeysOutOfOrderAreRefused(t *testing.T) {
	for _, entries := range [][]replica.KeyEntry{
		{{Bucket: "a", Key: "2"}, {Bucket: "a", Key: "1"}},
		{{Bucket: "a", Key: "1"}, {Bucket: "a", Key: "1"}},
		{{Bucket: "b", Key: "1"}, {Bucket: "a", Key: "2"}},
	} {
		m := keysReply{lists: []list{{entries: entries}}}
		if _, err := decodeKeysReply(m.encode()); err == nil {
			t.Errorf("%v was taken", entries)
		}
	}
	endless := keysReply{lists: []list{{more: true}}}
	if _, err := decodeKeysReply(endless.encode()); err == nil {
		t.Error("an empty list that goes on was taken")
	}
}

func FuzzMessages(f *testing.F) {
	rr := rootsRequest{epoch: 3, asked: bitmap{5}, roots: make([]byte, 32)}
	ra := rootsReply{flags: []byte{0, 1}}
	lr := leavesRequest{epoch: 3, partitions: []int{1, 2}}
	la := leavesReply{sums: []*[replica.Leaves]replica.Sum{nil, {}}}
	kr := keysRequest{epoch: 3, spans: []span{{2, 255, replica.Cursor{Bucket: "b", Key: "k"}}}}
	ka := testKeysReply()
	or := objectsRequest{epoch: 3, kind: objectsPush, push: []named{{"b", "k", 9, testObject()}}}
	fa := fetchReply{found: []found{{foundObject, 4, testObject()}}}
	pa := pushReply{states: []byte{pushStale}}
	for _, b := range [][]byte{rr.encode(), ra.encode(), lr.encode(), la.encode(), kr.encode(), ka.encode(), or.encode(), fa.encode(), pa.encode()} {
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		_, _ = decodeRootsRequest(b)
		_, _ = decodeRootsReply(b)
		_, _ = decodeLeavesReply(b)
		_, _ = decodePushReply(b)
		if m, err := decodeLeavesRequest(b); err == nil {
			if again, err := decodeLeavesRequest(m.encode()); err != nil || !cmp.Equal(again.partitions, m.partitions) {
				t.Fatal("leaves request")
			}
		}
		if m, err := decodeKeysRequest(b); err == nil {
			if again, err := decodeKeysRequest(m.encode()); err != nil || !cmp.Equal(again.spans, m.spans, cmp.AllowUnexported(span{})) {
				t.Fatal("keys request")
			}
		}
		if m, err := decodeKeysReply(b); err == nil {
			if again, err := decodeKeysReply(m.encode()); err != nil || !cmp.Equal(again.lists, m.lists, cmp.AllowUnexported(list{})) {
				t.Fatal("keys reply")
			}
		}
		if m, err := decodeObjectsRequest(b); err == nil {
			if again, err := decodeObjectsRequest(m.encode()); err != nil || len(again.push) != len(m.push) || !cmp.Equal(again.fetch, m.fetch) {
				t.Fatal("objects request")
			}
		}
		if m, err := decodeFetchReply(b); err == nil {
			if again, err := decodeFetchReply(m.encode()); err != nil || len(again.found) != len(m.found) {
				t.Fatal("fetch reply")
			}
		}
	})
}
