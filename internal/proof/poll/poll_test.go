package poll

import (
	"fmt"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// failing records the failure of a test.
type failing struct {
	testing.TB
	text string
}

func (f *failing) Fatalf(format string, args ...any) {
	f.text = fmt.Sprintf(format, args...)
	runtime.Goexit()
}

func TestEventuallyEndsWhenTheConditionHolds(t *testing.T) {
	checks := 0
	Eventually(t, time.Minute, "the third check", func() bool { checks++; return checks >= 3 })
	if checks != 3 {
		t.Errorf("%d checks, want 3", checks)
	}
	synctest.Test(t, func(t *testing.T) {
		due := time.Now().Add(time.Minute)
		Eventually(t, time.Hour, "a minute", func() bool { return time.Now().After(due) })
		if late := time.Since(due); late != 100*time.Millisecond {
			t.Errorf("it ended %v after the condition began to hold", late)
		}
	})
}

func TestOnlyRealTimeHasShortPauses(t *testing.T) {
	begin := time.Now().Add(time.Hour) // so no time has passed, however busy the machine is
	if got := pause(begin); got != time.Millisecond {
		t.Errorf("the first pause is %v", got)
	}
	synctest.Test(t, func(t *testing.T) {
		if got := pause(time.Now()); got != 100*time.Millisecond {
			t.Errorf("the first pause in a bubble is %v", got)
		}
	})
}

func TestEventuallyFailsAtTheLimitWithTheLastError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, begin := &failing{TB: t}, time.Now()
		var test sync.WaitGroup
		test.Go(func() {
			Eventually(f, 3*time.Second, "n1 is ready", func() error { return fmt.Errorf("not at %v", time.Since(begin)) })
		})
		test.Wait()
		if want := "waited 3s in vain: n1 is ready: not at 3s"; f.text != want {
			t.Errorf("got %q, want %q", f.text, want)
		}
	})
}
