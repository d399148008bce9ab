package epochs

import (
	"fmt"
	"maps"
	"slices"

	"github.com/dunlindb/dunlin/internal/wire"
	"github.com/dunlindb/dunlin/ring"
)

const stateVersion = 1

// Encode returns the form of s on the disk and on the wire.
func (s State) Encode() []byte {
	e := wire.NewEncoder()
	defer e.Free()
	e.Array(4)
	e.Uint(stateVersion)
	e.Array(len(s.Layouts))
	for _, l := range s.Layouts {
		e.Raw(l.Encode())
	}
	e.Uint(s.Settled)
	s.Table.to(e)
	return e.Copy()
}

func (t Table) to(e *wire.Encoder) {
	e.Array(4 * len(t))
	for _, id := range slices.SortedFunc(maps.Keys(t), ring.NodeID.Compare) {
		p := t[id]
		e.Raw(id[:])
		e.Uint(p.Ack)
		e.Uint(p.Sync)
		e.Uint(p.SyncAck)
	}
}

// Encode returns the form of t in gossip.
func (t Table) Encode() []byte {
	e := wire.NewEncoder()
	defer e.Free()
	t.to(e)
	return e.Copy()
}

func tableFrom(d *wire.Decoder) Table {
	t := Table{}
	n := d.Array(4 * MaxKnown * ring.MaxMembers)
	if n%4 != 0 {
		d.Fail("progress of members in parts")
	}
	for i := 0; i < n && d.Err() == nil; i += 4 {
		var id ring.NodeID
		d.Fixed(id[:])
		t[id] = Progress{Ack: d.Uint(), Sync: d.Uint(), SyncAck: d.Uint()}
	}
	return t
}

// DecodeTable reads what Table.Encode wrote.
func DecodeTable(b []byte) (Table, error) {
	d := wire.NewDecoder(b)
	t := tableFrom(d)
	return t, d.Done()
}

// Decode reads what State.Encode wrote. It requires at least one layout, ascending epochs and a single cluster.
func Decode(b []byte) (State, error) {
	var s State
	d := wire.NewDecoder(b)
	d.ArrayOf(4)
	if got := d.Uint(); d.Err() == nil && got != stateVersion {
		d.Fail(fmt.Sprintf("live epochs of format %d, this version knows %d", got, stateVersion))
	}
	n := d.Array(MaxKnown)
	for i := 0; i < n && d.Err() == nil; i++ {
		raw := d.Raw(ring.MaxLayout)
		if d.Err() != nil {
			break
		}
		l, err := ring.DecodeLayout(raw)
		switch {
		case err != nil:
			return State{}, err
		case i > 0 && (l.Epoch <= s.Layouts[i-1].Epoch || l.ClusterID != s.Layouts[0].ClusterID || l.Partitions != s.Layouts[0].Partitions):
			d.Fail("live epochs out of order, or of different clusters")
		}
		s.Layouts = append(s.Layouts, l)
	}
	s.Settled = d.Uint()
	s.Table = tableFrom(d)
	if d.Err() == nil && n == 0 {
		d.Fail("no live epoch")
	}
	return s, d.Done()
}
