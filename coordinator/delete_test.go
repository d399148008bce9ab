package coordinator

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/vclock"
)

// The first value of a key reaches one replica, which is then cut off. A later DELETE on the other side finds nothing. Under
// last-write-wins it must win all the same.
func TestADeleteThatFindsNothingWinsUnderLWW(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		defer w.close()
		own, _ := w.primaries("k")
		w.cutOff(own[2])
		if _, err := w.put(own[2], PutRequest{Key: "k", W: 1, Write: vclock.Write{Value: []byte("v"), LastWriteWins: true}}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		if _, err := w.put(own[0], PutRequest{Key: "k", Write: vclock.Write{Deleted: true, LastWriteWins: true}}); err != nil {
			t.Fatal(err)
		}
		w.comesBack(own[2])
		time.Sleep(time.Minute) // the suspicions end
		if got, err := w.get(own[0], "k", 3); err != nil || got.Object.Answer(0, true).Found() {
			t.Errorf("%q, %v", values(got.Object), err)
		}
	})
}
