package sim

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// A write without an Idempotency-Key is forwarded only once, so it fails if its primary closes the connection just then.
func TestAnOrderlyStopFailsNoForwardedWrite(t *testing.T) {
	inWard(t, 5, func(w ward) {
		w.fabric.setNetFaults(netFaults{least: 5 * time.Millisecond, most: 20 * time.Millisecond})
		for _, stopping := range w.members[3:] {
			var stopped atomic.Bool
			var clients sync.WaitGroup
			for c := range 60 {
				clients.Go(func() {
					for i := 0; !stopped.Load(); i++ {
						w.expect(w.members[c%3], fmt.Sprintf("PUT /kv/b/%s-%d-%d", stopping.name, c, i), "v", 5*time.Second, 204, "")
					}
				})
			}
			time.Sleep(300 * time.Millisecond)
			w.must(stopping.stop())
			stopped.Store(true)
			clients.Wait()
		}
	})
}
