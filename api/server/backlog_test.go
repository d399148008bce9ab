package server

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestAStormOfConnectionsLetsALaterOnePass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const round = 20 * time.Millisecond
		var b backlog
		connect := func() <-chan struct{} { return b.hold(func() { time.Sleep(round) }) }
		if connect() != nil {
			t.Error("the first connection waits")
		}
		began, storm := time.Now(), make([]<-chan struct{}, 4000)
		for i := range storm {
			storm[i] = connect()
		}
		time.Sleep(round * 3 / 2)
		if <-connect(); time.Since(began) != 2*round {
			t.Errorf("a later connection began after %s", time.Since(began))
		}
		for _, begin := range storm {
			<-begin
		}
		if time.Since(began) != longestHold {
			t.Errorf("the storm has begun after %s", time.Since(began))
		}
		if time.Sleep(2 * round); connect() != nil {
			t.Error("a connection after the storm waits")
		}
		time.Sleep(2 * round)
	})
}
