package coordinator

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/vclock"
)

func (n *testNode) size(k replica.Key, _ bool) (int, bool) {
	c, err := n.Get(k)
	return c.Object.Bytes(), err == nil
}

func TestSizeFollowsTheCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 4)
		own, other := w.primaries("k")
		for siblings := range 3 {
			if size, known := own[0].c.Size(own[0].key("k").Bucket, "k", true); !known || size != siblings*len("teatext/plain") {
				t.Errorf("%d siblings: %d bytes, %t", siblings, size, known)
			}
			if _, err := w.put(own[0], PutRequest{Key: "k", Write: value("tea"), W: 3}); err != nil {
				t.Fatal(err)
			}
		}
		if _, known := other.c.Size(other.key("k").Bucket, "k", true); known {
			t.Error("a node without a copy knows its size")
		}
	})
}

func TestLargeReadsForPeersWaitForMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 4)
		own, other := w.primaries("k")
		if _, err := w.put(own[0], PutRequest{Key: "k", Write: value(strings.Repeat("v", 1<<20)), W: 3}); err != nil {
			t.Fatal(err)
		}
		const busy = 100 * time.Millisecond
		for _, n := range own {
			claim := n.c.forPeers.Claim(nil)
			claim.Set(1 << 30)
			time.AfterFunc(busy, claim.Release)
		}
		began := time.Now()
		if _, err := w.get(other, "k", 2); err != nil || time.Since(began) < busy {
			t.Errorf("%v after %s", err, time.Since(began))
		}
		time.Sleep(time.Minute)
		for _, n := range own {
			if s := n.c.forPeers.Stats(); s.Used != 0 {
				t.Errorf("%+v", s)
			}
		}
	})
}

func TestTheRepairQueueBoundsItsBytes(t *testing.T) {
	q := newRepairQueue(10, 100)
	add := func(key string) bool {
		return q.add(repairJob{key: replica.Key{Key: key}, object: vclock.Object{Siblings: []vclock.Sibling{{Value: make([]byte, 200)}}}})
	}
	if !add("a") || add("b") {
		t.Error("the queue must take one large object, and no second one")
	}
	if q.take(<-q.ready); !add("b") {
		t.Error("the room has not come back")
	}
}
