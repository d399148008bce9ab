package antientropy

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/internal/model/register"
	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/ring"
)

func TestStrongKeysAreHealedOnlyAfterTheirVotesHaveEnded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, worldOptions{nodes: 3, partitions: 8, strong: []string{"b"}, idle: true})
		k, record, store := w.key(1), w.nodes[0], w.nodes[1]
		w.writeAll(k, "v")
		record.damage(k)
		record.s.Heal(k)
		other := (k.Partition + 1) % 8
		store.store.setMark(other, replica.MarkDamaged)
		check := func(damaged bool) {
			record.s.healOne(t.Context(), record.Epochs(), k, map[ring.NodeID]bool{})
			w.ask(store, record)
			w.ask(store, w.nodes[2])
			got, err := record.store.Get(k)
			if mark, _ := store.store.Marks(other); err != nil || (got.Corrupt || got.Incomplete) != damaged || (mark != 0) != damaged {
				t.Errorf("record %+v, %v, mark %d; want damaged: %v", got, err, mark, damaged)
			}
		}
		time.Sleep(register.HealAfter - time.Millisecond)
		check(true)
		time.Sleep(time.Millisecond)
		check(false)
	})
}
