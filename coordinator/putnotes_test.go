package coordinator

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/vclock"
)

// missTen makes ten writes with Idempotency-Keys that the node behind misses. It returns the first one, and the short context
// after the last.
func missTen(w *world, through, behind *testNode) (first PutRequest, seen vclock.Context) {
	w.cutOff(behind)
	defer w.comesBack(behind)
	for i := range 10 {
		time.Sleep(time.Second) // notes are ordered by their time
		req := PutRequest{Key: "k", HasContext: true, Write: vclock.Write{
			Value: fmt.Append(nil, i), Context: seen, ID: vclock.WriteID{Key: [16]byte{byte(i)}, Client: true},
		}}
		res, err := w.put(through, req)
		if err != nil {
			w.t.Fatal(err)
		}
		if seen = res.Object.Answer(0, false).Context.Short(res.Object); i == 0 {
			first = req
		}
	}
	synctest.Wait()
	return first, seen
}

// A replica has missed ten requests, and coordinates the next write. Its context names only the last five. The first request is
// then sent again through the same replica, whose digest equals the others' by now.
func TestARetryAfterAShortContextIsRecognised(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		defer w.close()
		own, _ := w.primaries("k")
		first, seen := missTen(w, own[0], own[2])
		if _, err := w.put(own[2], PutRequest{Key: "k", HasContext: true, W: 3, Write: vclock.Write{Value: []byte("last"), Context: seen}}); err != nil {
			t.Fatal(err)
		}
		if res, err := w.put(own[2], first); err != nil || !res.Repeated || !slices.Equal(own[2].values("k"), []string{"last"}) {
			t.Errorf("repeated %v, values %q, %v", res.Repeated, own[2].values("k"), err)
		}
	})
}

// The same, while the replica is cut off: it cannot fetch the older notes. The retry finds them at the other replica that it reads.
func TestARetryAfterAShortContextInASplitIsRecognised(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		defer w.close()
		own, _ := w.primaries("k")
		first, seen := missTen(w, own[0], own[2])
		w.setFault(func(int, int, string) *fault { return &fault{Lost: true} })
		if _, err := w.put(own[2], PutRequest{Key: "k", HasContext: true, W: 1, Write: vclock.Write{Value: []byte("last"), Context: seen}}); err != nil {
			t.Fatal(err)
		}
		w.setFault(nil)
		time.Sleep(time.Minute) // the suspicions end
		if _, err := w.get(own[0], "k", 3); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		lacking := own[2].copyOf(own[2].key("k"))
		if res, err := w.put(own[2], first); err != nil || !res.Repeated || len(lacking.Object.Retired) >= 10 {
			t.Errorf("repeated %v at a replica with %d notes, %v", res.Repeated, len(lacking.Object.Retired), err)
		}
	})
}
