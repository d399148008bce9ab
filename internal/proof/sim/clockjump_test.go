package sim

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/tier"
)

const twoDays = 48 * time.Hour

func setClocks(members []*member, wrong time.Duration) {
	for _, m := range members {
		m.setWrong(wrong)
	}
}

func TestASharedJumpThatIsTakenBackRemovesNothing(t *testing.T) {
	for name, c := range map[string]struct{ nodes, jump, restart int }{
		"all": {3, 3, 0}, "only member": {1, 1, 0}, "most": {3, 2, 0}, "restart": {3, 3, 3},
	} {
		t.Run(name, func(t *testing.T) {
			inWard(t, c.nodes, func(w ward) {
				m := w.members[0]
				values := map[string]string{
					"/kv/b/large": largeDocument, "/kv/b/small": "v", "/kv/sick-strong/k": largeDocument, "/kv/sick-documents/k": `{"a":1}`,
				}
				w.must(w.makeBucket("b", `{"changes":"2h"}`))
				if time.Sleep(5 * time.Second); c.nodes == 1 {
					time.Sleep(time.Hour) // a node trims no log in its first hour
				}
				var page struct{ Cursor string }
				_, _, body := timed(t, w.world, m, "GET /changes/b?cursor=now", "")
				w.must(json.Unmarshal([]byte(body), &page))
				for path, value := range values {
					w.putOnce(path+"?ttl=24h", value, "first")
				}
				setClocks(w.members[:c.jump], twoDays)
				time.Sleep(30 * time.Second)
				for _, m := range w.members[:c.restart] {
					w.restart(m, twoDays)
				}
				time.Sleep(4 * time.Minute)
				w.expect(m, "GET /kv/b/large", "", atOnce, 404, "")
				setClocks(w.members, 0)
				time.Sleep(10 * time.Second)
				for path, value := range values {
					w.expect(m, "GET "+path, "", atOnce, 200, value[:1])
				}
				w.expect(m, "GET /changes/b?cursor="+page.Cursor, "", time.Second, 200, `"small"`)
			})
		})
	}
}

func TestALaptopFreesItsRoomAfterItWakes(t *testing.T) {
	tier.Heavy(t)
	inWard(t, 3, func(w ward) {
		m := w.members[0]
		w.putOnce("/kv/b/expiring?ttl=24h", largeDocument, "first")
		w.expect(m, "PUT /kv/b/deleted", "v", atOnce, 204, "")
		setClocks(w.members, twoDays)
		w.expect(m, "DELETE /kv/b/deleted", "", atOnce, 204, "")
		for _, c := range []struct{ minutes, reaped int }{{5, 3}, {54, 3}, {6, 6}} {
			time.Sleep(time.Duration(c.minutes) * time.Minute)
			if n := w.sum("dunlin_storage_reaped_total", w.members...); int(n) != c.reaped {
				t.Errorf("%+v: %v copies are reaped", c, n)
			}
		}
	})
}

// The key's notes become due during the jump. The rewrite that drops them would find the value expired.
func TestOldNotesTakeNoStrongValueWithThemDuringAJump(t *testing.T) {
	inWard(t, 1, func(w ward) {
		m := w.members[0]
		for i := range 40 {
			w.putOnce("/kv/sick-strong/k?ttl=24h", "v", fmt.Sprint(i))
		}
		before := w.sum("dunlin_storage_data_bytes", m)
		time.Sleep(58 * time.Minute)
		m.setWrong(twoDays)
		time.Sleep(8 * time.Minute)
		m.setWrong(0)
		time.Sleep(10 * time.Minute)
		w.expect(m, "GET /kv/sick-strong/k", "", atOnce, 200, "v")
		if after := w.sum("dunlin_storage_data_bytes", m); after > before/2 {
			t.Errorf("the key had %v bytes, and still has %v", before, after)
		}
	})
}
