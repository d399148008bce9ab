package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// Operators stop the next node when no partition is under-replicated. So a disk that works again must catch up first.
func TestUnderReplicationOutlastsAFaultOfTheDisk(t *testing.T) {
	for name, fault := range map[string]func(m *member, on bool){
		"stalled": (*member).stallDisk,
		"full": func(m *member, on bool) {
			m.set(func() {
				if m.free = diskFree; on {
					m.free = 0
				}
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWard(t, 3, func(w ward) {
				const keys = 20
				well, sick := w.members[0], w.members[2]
				fault(sick, true)
				time.Sleep(5 * time.Second)
				for i := range keys {
					w.expect(well, fmt.Sprint("PUT /kv/b/k", i), "v", time.Second, 204, "")
				}
				fault(sick, false)
				if !w.soon(40*time.Second, func() bool {
					metrics, _ := get(w.observer, well.url()+"/metrics")
					return strings.Contains(metrics, "dunlin_cluster_underreplicated_partitions 0\n")
				}) {
					w.t.Error("partitions stay under-replicated")
				}
				w.expect(sick, "GET /metrics", "", atOnce, 200, fmt.Sprintf("dunlin_storage_keys %d\n", keys))
			})
		})
	}
}
