package coordinator

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/vclock"
)

// A write with replace=true reaches one node, which is cut off, and is repeated. The third replica was a moment behind when the first coordinator read.
func TestAReplacingCopyDoesNotComeBack(t *testing.T) {
	for name, behind := range map[string]bool{"replicas equal": false, "one replica behind": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, 3)
				defer w.close()
				own, _ := w.primaries("k")
				context := func(n *testNode) vclock.Context {
					got, err := w.get(n, "k", 2)
					if err != nil {
						t.Fatal(err)
					}
					return got.Object.Answer(time.Now().UnixMilli(), false).Context
				}
				w.setFault(func(_, to int, endpoint string) *fault {
					if behind && endpoint == EndpointMerge && to == own[1].index {
						return &fault{Lost: true}
					}
					return nil
				})
				if _, err := w.put(own[0], PutRequest{Key: "k", Write: value("zero")}); err != nil {
					t.Fatal(err)
				}
				time.Sleep(time.Second)
				w.setFault(func(from, to int, endpoint string) *fault {
					switch {
					case endpoint == EndpointMerge:
						return &fault{Lost: true}
					case from == own[2].index || to == own[2].index: // a little slower than the other one
						return &fault{Delay: 10 * time.Millisecond}
					}
					return nil
				})
				replace := func(n *testNode) error {
					req := PutRequest{Key: "k", Write: value("mine")}
					req.Write.ID, req.Write.Context = clientID(1), context(n)
					_, err := w.put(n, req)
					return err
				}
				if replace(own[0]) == nil {
					t.Fatal("acknowledged by one replica")
				}
				w.cutOff(own[0])
				time.Sleep(20 * time.Second)
				if err := replace(own[1]); err != nil {
					t.Fatal(err)
				}
				for i, wait := range []time.Duration{0, 61 * time.Minute, 0} {
					time.Sleep(wait + time.Second)
					x := vclock.Write{Value: []byte("next"), ID: clientID(byte(2 + i)), Context: context(own[1]), Deleted: i == 2}
					if _, err := w.put(own[1], PutRequest{Key: "k", Write: x, HasContext: true}); err != nil {
						t.Fatal(err)
					}
				}
				w.comesBack(own[0])
				time.Sleep(time.Minute)
				if got, err := w.get(own[0], "k", 3); err != nil || len(values(got.Object)) != 0 {
					t.Errorf("the deleted key reads %q, %v", values(got.Object), err)
				}
			})
		})
	}
}

// A key has had 64 requests with an Idempotency-Key lately; one replica has missed the last of them. The next write begins there, and the node dies before
// it sends it, so the write goes to the next primary. The client reads the value and deletes it. A minute later the first node is back.
func TestACopyDoesNotComeBackAfterManyRequests(t *testing.T) {
	for _, before := range []int{62, 63, 64, 65} {
		t.Run(fmt.Sprint(before), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, 3)
				defer w.close()
				own, _ := w.primaries("k")
				read := func() vclock.Context {
					got, err := w.get(own[1], "k", 2)
					if err != nil {
						t.Fatal(err)
					}
					return got.Object.Answer(time.Now().UnixMilli(), false).Context
				}
				write := func(n *testNode, id int, x vclock.Write) error {
					x.ID = clientID(byte(id))
					_, err := w.put(n, PutRequest{Key: "k", HasContext: true, Write: x})
					time.Sleep(50 * time.Millisecond)
					return err
				}
				lost := func(f func(from, to int) bool) {
					w.setFault(func(from, to int, endpoint string) *fault {
						if endpoint == EndpointMerge && f(from, to) {
							return &fault{Lost: true}
						}
						return nil
					})
				}
				for i := range before {
					if i == before-1 {
						lost(func(_, to int) bool { return to == own[0].index })
					}
					if err := write(own[1], i, vclock.Write{Value: []byte("v"), Context: read()}); err != nil {
						t.Fatal(err)
					}
				}
				lost(func(int, int) bool { return true })
				old := vclock.Write{Value: []byte("old"), Context: read()}
				if write(own[0], 100, old) == nil {
					t.Fatal("acknowledged by one replica")
				}
				w.cutOff(own[0])
				if err := write(own[1], 100, old); err != nil {
					t.Fatal(err)
				}
				if err := write(own[1], 101, vclock.Write{Deleted: true, Context: read()}); err != nil {
					t.Fatal(err)
				}
				time.Sleep(time.Minute)
				w.comesBack(own[0])
				time.Sleep(time.Second)
				if got, err := w.get(own[0], "k", 3); err != nil || len(values(got.Object)) != 0 {
					t.Errorf("after %d requests, the deleted key reads %q, %v", before, values(got.Object), err)
				}
			})
		})
	}
}
