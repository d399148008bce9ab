package recall

import (
	"encoding/binary"
	"testing"

	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

func request(n int) vclock.WriteID {
	id := vclock.WriteID{Client: true}
	binary.BigEndian.PutUint64(id.Key[:], uint64(n))
	return id
}

func TestOnlyAnotherCoordinatorMakesARetry(t *testing.T) {
	var a Attempts
	for i, step := range []struct {
		coordinator byte
		want        bool
	}{{1, false}, {1, false}, {2, true}, {2, true}, {1, true}} {
		if got := a.Add(request(1), ring.NodeID{15: step.coordinator}); got != step.want { // ids begin with a time
			t.Errorf("step %d: %v", i, got)
		}
	}
}

func TestATableKeepsTheLatestRequests(t *testing.T) {
	var tab table[int]
	const all = 2*generation + 1
	for i := range all {
		tab.set(request(i), i)
	}
	for i, want := range map[int]bool{0: false, all - generation: true, all - 1: true} {
		if v, found := tab.get(request(i)); found != want || found && v != i {
			t.Errorf("request %d: %d, %v", i, v, found)
		}
	}
}

func TestReplacedKeepsWhatAFullKeyForgets(t *testing.T) {
	note := func(n int) vclock.Retired { return vclock.Retired{ID: request(n), At: 100} }
	value := func(n int) vclock.Sibling { return vclock.Sibling{ID: request(n), Stamp: vclock.StampAt(100)} }
	before := vclock.Object{Retired: []vclock.Retired{note(1), note(2), note(6)}, Siblings: []vclock.Sibling{value(3), value(4), value(5)}}
	after := vclock.Object{Retired: []vclock.Retired{note(2), note(3)}, Siblings: []vclock.Sibling{value(4)}}
	var full, roomy Replaced
	full.Keep(before, after, 2)
	roomy.Keep(before, after, 3)
	for n := range 8 {
		if got, want := full.Since(request(n), 100), n == 1 || n == 5 || n == 6; got != want {
			t.Errorf("request %d is remembered: %v", n, got)
		}
		if full.Since(request(n), 101) || roomy.Since(request(n), 0) {
			t.Errorf("request %d is remembered for too long, or without need", n)
		}
	}
}
