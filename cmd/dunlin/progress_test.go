package main

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestStalledWorkGetsNoEstimate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEstimate(0)
		for _, step := range []struct {
			done int64
			want string
		}{
			{0, "work"},
			{25, "work, 25%, 30s left"},
			{25, "work, 25%, no progress for 5s"},
			{25, "work, 25%, no progress for 10s"},
			{50, "work, 50%, 25s left"},
		} {
			time.Sleep(linePause)
			if got := e.line(position{step.done, 100, "work"}); got != step.want {
				t.Errorf("got %q, want %q", got, step.want)
			}
		}
	})
}
