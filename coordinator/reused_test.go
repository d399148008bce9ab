package coordinator

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/vclock"
)

// A job sends the same request every day, with the same Idempotency-Key, and the value is deleted every evening. One replica
// went down before it removed the tombstone that the others have removed. The next day's write is a new one, and stays.
func TestARequestOfTheNextDayIsNotTakenForTheDeletedOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		defer w.close()
		own, _ := w.primaries("k")
		req := PutRequest{Key: "k", Write: value("on")}
		req.Write.ID = clientID(1)
		if _, err := w.put(own[0], req); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		if _, err := w.put(own[0], PutRequest{Key: "k", Write: vclock.Write{Deleted: true}}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Hour)
		w.cutOff(own[2])
		for _, n := range own[:2] {
			n.mu.Lock()
			delete(n.records, n.key("k"))
			n.mu.Unlock()
		}
		time.Sleep(22 * time.Hour)
		if _, err := w.put(own[0], req); err != nil {
			t.Fatal(err)
		}
		w.comesBack(own[2])
		for range 2 { // the second after the first one's repair
			got, err := w.get(own[1], "k", 3)
			if err != nil || len(values(got.Object)) != 1 {
				t.Fatalf("an acknowledged write reads %q, %v", values(got.Object), err)
			}
			time.Sleep(time.Minute)
		}
	})
}

// The same job, and the replica that coordinates the next write was away when the value was deleted.
func TestAReplicaThatMissedTheDeleteStoresTheNextRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		defer w.close()
		own, _ := w.primaries("k")
		req := PutRequest{Key: "k", Write: value("on"), W: 3}
		req.Write.ID = clientID(1)
		if _, err := w.put(own[0], req); err != nil {
			t.Fatal(err)
		}
		w.cutOff(own[0])
		if _, err := w.put(own[1], PutRequest{Key: "k", Write: vclock.Write{Deleted: true}}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Hour)
		w.comesBack(own[0])
		res, err := w.put(own[0], req)
		if err != nil || res.Repeated {
			t.Errorf("repeated: %v, %v", res.Repeated, err)
		}
		if got, err := w.get(own[1], "k", 2); err != nil || len(values(got.Object)) != 1 {
			t.Errorf("an acknowledged write reads %q, %v", values(got.Object), err)
		}
	})
}

// A job sends "on" every morning and "off" every evening to a key of an lww bucket, each with the same Idempotency-Key as the day
// before. The first evening's coordinator has not got the morning's value, so the replicas keep both and show the later one. The
// next morning's request is a new write.
func TestAHiddenValueIsNotTakenForTheNextRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		defer w.close()
		own, _ := w.primaries("k")
		for i, v := range []string{"on", "off", "on"} {
			req := PutRequest{Key: "k", Write: value(v), W: 1, R: 1}
			req.Write.ID, req.Write.LastWriteWins = clientID(v[1]), true
			if i == 0 {
				w.setFault(func(_, _ int, _ string) *fault { return &fault{Down: true} })
			}
			if _, err := w.put(own[i%2], req); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Minute)
			w.setFault(nil)
			if i > 0 {
				got, err := w.get(own[2], "k", 3)
				if err != nil {
					t.Fatal(err)
				}
				if live := got.Object.Answer(0, true).Live; len(live) != 1 || string(live[0].Value) != v {
					t.Errorf("after %q was acknowledged: %v", v, live)
				}
			}
			time.Sleep(12 * time.Hour)
		}
	})
}
