package cache

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"
)

func TestArenaAgainstAModel(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	const limit = 40 << 10
	a := newArena(limit)
	model, kept, evicted := map[string][]byte{}, 0, 0
	hash := func(k string) uint32 { _, h := hashOf([]byte(k)); return h }
	for i := range 50_000 {
		k := fmt.Sprint(r.IntN(300))
		switch r.IntN(8) {
		case 0:
			if was := a.find([]byte(k), hash(k)) != nil; a.remove([]byte(k), hash(k)) != was {
				t.Fatalf("%d: remove(%s) says another thing than find", i, k)
			}
			delete(model, k)
		case 1, 2, 3:
			data := bytes.Repeat([]byte{byte(i)}, 1+r.IntN(600))
			full := r.IntN(4) == 0
			ok := a.set([]byte(k), data, hash(k), !full)
			if !ok && !full {
				t.Fatalf("%d: %d bytes are not kept", i, len(data))
			}
			delete(model, k)
			if ok {
				model[k] = data
				kept++
			}
		}
		got := a.get([]byte(k), hash(k))
		if want := model[k]; got != nil && !bytes.Equal(got, want) {
			t.Fatalf("%d: %s is %v, want %v", i, k, got, want)
		} else if got == nil && want != nil {
			evicted++
			delete(model, k)
		}
		if n := a.bytes(); n > limit {
			t.Fatalf("%d: %d bytes", i, n)
		}
	}
	if len(a.index) > len(model) || a.bytes() < limit*3/4 || kept < 1000 || evicted < 100 {
		t.Errorf("%d in the index, %d in the model, %d bytes, %d kept, %d evicted", len(a.index), len(model), a.bytes(), kept, evicted)
	}
}

// What is used stays, however much comes and goes.
func TestArenaKeepsWhatIsUsed(t *testing.T) {
	a := newArena(40 << 10)
	data := make([]byte, 100)
	used := []byte("used")
	_, hash := hashOf(used)
	a.set(used, data, hash, true)
	for i := range 10_000 {
		k := fmt.Append(nil, i)
		_, h := hashOf(k)
		if a.set(k, data, h, true); a.get(used, hash) == nil {
			t.Fatalf("forgotten after %d others", i)
		}
	}
	first := []byte("0")
	if _, h := hashOf(first); a.get(first, h) != nil {
		t.Error("what nobody used is still there")
	}
}

// Of keys with one hash, one is kept, and none is taken for another.
func TestKeysOfOneHash(t *testing.T) {
	var a, b []byte
	var hash uint32
	for seen, i := map[uint32][]byte{}, 0; a == nil; i++ {
		b = fmt.Append(nil, i)
		_, hash = hashOf(b)
		a, seen[hash] = seen[hash], b
	}
	m := newArena(1 << 20)
	m.set(a, []byte("of a"), hash, true)
	if string(m.get(a, hash)) != "of a" || m.get(b, hash) != nil || m.remove(b, hash) {
		t.Fatal("b is taken for a")
	}
	m.set(b, []byte("of b, which is longer than that of a"), hash, true)
	if m.get(a, hash) != nil || string(m.get(b, hash)) != "of b, which is longer than that of a" {
		t.Fatal("a is taken for b")
	}
	if !m.remove(b, hash) || m.get(b, hash) != nil || len(m.index) != 0 {
		t.Error("b is still there")
	}
}

func TestArenaWithoutRoom(t *testing.T) {
	for limit := range int64(200) {
		a := newArena(limit)
		k := []byte("k")
		_, hash := hashOf(k)
		if kept := a.set(k, make([]byte, 20), hash, true); kept != (a.get(k, hash) != nil) || a.bytes() > limit {
			t.Errorf("limit %d: kept %v, %d bytes", limit, kept, a.bytes())
		}
	}
}
