package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestTheLogSaysWhyANodeIsNotReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begin := time.Now()
		ready := func() error {
			switch since := time.Since(begin); {
			case since < 9*time.Second:
				return errors.New("an ordinary start")
			case since <= 20*time.Second || since >= 5*time.Minute:
				return nil
			case since < time.Minute:
				return errors.New("waiting for n2")
			case since < 2*time.Minute:
				return errors.New("waiting for n3")
			default:
				return fmt.Errorf("waiting for %v more", 5*time.Minute-since)
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		var log strings.Builder
		logUnready(ctx, slog.New(slog.NewTextHandler(&log, nil)), ready)
		lines := strings.Split(strings.TrimSpace(log.String()), "\n")
		want := []string{"waiting for n2", "waiting for n3", "waiting for 3m0s more", "ready now"}
		if len(lines) != len(want) || !strings.Contains(lines[0], ":30.000") {
			t.Fatalf("the log:\n%s", &log)
		}
		for i, line := range lines {
			if !strings.Contains(line, want[i]) {
				t.Errorf("line %d lacks %q: %s", i, want[i], line)
			}
		}
	})
}
