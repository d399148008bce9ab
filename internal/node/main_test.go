package node

import (
	"flag"
	"runtime"
	"strconv"
	"testing"
)

// The tests run whole nodes, and mostly wait for their timers. So more of them run at once than there are processors, unless
// -parallel says otherwise.
func TestMain(m *testing.M) {
	if err := flag.Set("test.parallel", strconv.Itoa(max(8, runtime.GOMAXPROCS(0)))); err != nil {
		panic(err)
	}
	m.Run()
}
