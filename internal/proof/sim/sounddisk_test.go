package sim

import (
	"fmt"
	"testing"
	"time"
)

// These are the nearest harmless cases of TestAStalledDiskShowsEverywhere. Only one disk is affected, so a verdict
// would make its node unready.
func TestADiskThatIsSlowOrSlipsIsNotSick(t *testing.T) {
	for name, trouble := range map[string]func(m *member, write int){
		"each commit takes 900 ms": func(m *member, _ int) { m.tail, m.stalls = 1, 900*time.Millisecond },
		"a commit fails each 4 s":  func(m *member, write int) { m.slips = m.slips || write%40 == 0 },
	} {
		t.Run(name, func(t *testing.T) {
			inWard(t, 3, func(w ward) {
				well, troubled := w.members[0], w.members[2]
				for i := range 170 {
					troubled.set(func() { trouble(troubled, i) })
					w.expect(well, fmt.Sprint("PUT /kv/b/k", i), "v", 2*time.Second, 204, "")
					w.expect(troubled, "GET /readyz", "", atOnce, 200, "ok")
					time.Sleep(100 * time.Millisecond)
				}
				w.expect(well, "PUT /kv/b/all?w=all&timeout=5s", "v", 5*time.Second, 204, "")
			})
		})
	}
}
