package epochs

import (
	"testing"

	"github.com/dunlindb/dunlin/ring"
)

func TestEpochsAreReadStrictly(t *testing.T) {
	l := ring.Layout{Epoch: 3, Cluster: "c", ClusterID: [16]byte{1}, Partitions: 8, N: 1, Members: []ring.Member{{ID: id("a"), Name: "a", Weight: 1}}}
	next := l
	next.Epoch = 4
	s := State{Layouts: []ring.Layout{l, next}, Settled: 3, Table: Table{id("a"): {4, 3, 3}}}
	b := s.Encode()
	got, err := Decode(b)
	if err != nil || got.Settled != 3 || len(got.Layouts) != 2 || got.Table[id("a")] != (Progress{4, 3, 3}) {
		t.Fatalf("%+v, %v", got, err)
	}
	for i := range b {
		if _, err := Decode(b[:i]); err == nil {
			t.Errorf("%d of %d bytes are taken", i, len(b))
		}
	}
	for name, layouts := range map[string][]ring.Layout{"none": nil, "twice": {l, l}, "backward": {next, l}} {
		if _, err := Decode(State{Layouts: layouts}.Encode()); err == nil {
			t.Errorf("%s: taken", name)
		}
	}
}

func FuzzEpochs(f *testing.F) {
	l := ring.Layout{Epoch: 1, Cluster: "c", ClusterID: [16]byte{1}, Partitions: 8, N: 1, Members: []ring.Member{{ID: id("a"), Name: "a", Weight: 1}}}
	f.Add(First(l).Encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		if s, err := Decode(b); err == nil && len(s.Layouts) == 0 {
			t.Error("no layout and no error")
		}
	})
}
