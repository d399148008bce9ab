package storage

import (
	"context"
	"fmt"
	"sync"
	"testing"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/vclock"
)

// coldSegment has nothing in memory, and its disk answers when the test lets it.
type coldSegment struct {
	segmentFile
	asked  chan struct{}
	answer chan struct{}
}

func (f coldSegment) readNow([]byte, int64) error { return errNotNow }

func (f coldSegment) ReadAt(b []byte, offset int64) (int, error) {
	select {
	case f.asked <- struct{}{}:
	default:
	}
	<-f.answer
	return f.segmentFile.ReadAt(b, offset)
}

func coldKey(i int) replica.Key {
	return replica.Key{Partition: 1, Bucket: "b", Key: fmt.Sprint("cold", i)}
}

// coldStore has keys whose values only the disk has. The disk answers no read before letGo.
func coldStore(t *testing.T, keys int, o Options) (s *Store, asked <-chan struct{}, letGo func()) {
	o.Partitions, o.Shards, o.Durability = 4, 1, OS
	s, _ = openTest(t, t.TempDir(), o)
	<-s.forest.built
	for i := range keys {
		put(t, s, coldKey(i), noise("v", 1000))
	}
	g := s.journal.at
	endSegment(t, s)
	cold := coldSegment{g.file, make(chan struct{}, keys), make(chan struct{})}
	g.file, letGo = cold, sync.OnceFunc(func() { close(cold.answer) })
	t.Cleanup(letGo)
	return s, cold.asked, letGo
}

// mintLater adds a sibling to a key, and sends its value when it is stored.
func mintLater(t *testing.T, s *Store, k replica.Key, value string, stored chan<- string) {
	s.MintAsync(t.Context(), k, vclock.Write{Value: []byte(value)}, nil, func(_ vclock.Minted, _ Ack, err error) {
		if err != nil {
			t.Errorf("%s: %v", value, err)
		}
		stored <- value
	})
}

// Without a cache, the write needs the record. With one, it has an outline, and then needs the sibling that it keeps.
func TestAColdReadHoldsUpNoOtherWrite(t *testing.T) {
	for _, cache := range []int64{-1, 1 << 20} {
		s, asked, letGo := coldStore(t, 1, Options{CacheBytes: cache})
		stored := make(chan string, 3)
		mintLater(t, s, coldKey(0), "first", stored)
		<-asked
		mintLater(t, s, coldKey(0), "second", stored)
		mintLater(t, s, replica.Key{Partition: 1, Bucket: "b", Key: "other"}, "other", stored)
		order := <-stored
		letGo()
		if order += " " + <-stored + " " + <-stored; order != "other first second" {
			t.Errorf("cache of %d: stored in the order %s", cache, order)
		}
		if n := len(get(t, s, coldKey(0)).Record.Siblings); n != 3 || s.shards[0].queued.Load() != 0 {
			t.Errorf("cache of %d: %d siblings, and %d bytes count as queued", cache, n, s.shards[0].queued.Load())
		}
	}
}

func TestParkedWritesComeBeforeABarrierAndTheEnd(t *testing.T) {
	const keys = maxParked + 10
	for name, wait := range map[string]func(*Store) error{
		"barrier": func(s *Store) error { return s.exclusive(context.Background(), func() error { return nil }) },
		"close":   (*Store).Close,
	} {
		s, asked, letGo := coldStore(t, keys, Options{CacheBytes: -1})
		stored, passed := make(chan string, keys), make(chan int)
		for i := range keys {
			mintLater(t, s, coldKey(i), "w", stored)
		}
		for range maxParked + 1 { // all read at once, and the loop itself
			<-asked
		}
		go func() {
			if err := wait(s); err != nil {
				t.Error(err)
			}
			passed <- len(stored)
		}()
		letGo()
		if n := <-passed; n != keys {
			t.Errorf("%s: passed after %d of %d writes", name, n, keys)
		}
	}
}
