package cluster

import (
	"fmt"
	"log/slog"
	"math"
	"strings"
	"sync"
	"testing"
	"time"
)

// The longest refusal, in the words of 0.3.
func TestARefusedCopyIsFirstAdvisedToKeepItsDirectory(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		_, n := w.abcd()
		n[0].Refused(nodeID("b"), fmt.Sprintf(
			"%s: node %s had frames up to %d of its journal when it was started, but had reported frame %[3]d; %s",
			RolledBack, nodeID("a"), uint64(math.MaxUint64), releasedAdvice[1]))
		w.awaitText(time.Minute, n[0], copyAdvice)
		text := n[0].Ready().Error()
		keep := strings.Index(text, "keep this directory")
		if keep < 0 || strings.Index(text, "aside") < keep || strings.Contains(text, "empty") {
			t.Errorf("the wipe comes first: %s", text)
		}
	})
}

// keptLog keeps the lines of a log.
type keptLog struct {
	mu    sync.Mutex
	lines []string
}

func (l *keptLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines = append(l.lines, string(p))
	return len(p), nil
}

func (l *keptLog) with(text string) (lines []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, line := range l.lines {
		if strings.Contains(line, text) {
			lines = append(lines, line)
		}
	}
	return lines
}

func TestOnlyAnUnannouncedDeathIsAWarning(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var log keptLog
		cfgs := []Config{w.config("a", abc), w.config("b", abc), w.config("c", abc)}
		cfgs[0].Logger = slog.New(slog.NewTextHandler(&log, nil))
		var n []*Cluster
		for i, cfg := range cfgs {
			n = append(n, w.start(cfg, addrOf(i+1)))
		}
		w.awaitReady(time.Minute, n...)
		w.awaitWhole(time.Minute, n...)
		n[1].Stop(t.Context())
		time.Sleep(time.Minute)
		if got := log.with("level=WARN"); len(got) > 0 || len(log.with("a member is down")) != 1 {
			t.Fatalf("after a stop: %q", log.with(""))
		}
		w.net.Cut(addrOf(1), addrOf(3))
		time.Sleep(time.Minute)
		if got := log.with("level=WARN"); len(got) != 1 || !strings.Contains(got[0], "peer="+nodeID("c").String()) {
			t.Fatalf("after a cut: %q", got)
		}
		w.net.Heal(addrOf(1), addrOf(3))
		w.awaitWhole(time.Minute, n[0], n[2])
		if len(log.with("a member is up again")) == 0 {
			t.Fatalf("after the cut has healed: %q", log.with(""))
		}
	})
}

func TestAnotherSecretIsOneWarning(t *testing.T) {
	for _, secrets := range [][2]string{{"one", "another"}, {"one", ""}, {"", "one"}} {
		inWorld(t, func(t *testing.T, w *world) {
			var log keptLog
			a, b := w.config("a", abc), w.config("b", abc)
			a.Secret, b.Secret, a.Logger = secrets[0], secrets[1], slog.New(slog.NewTextHandler(&log, nil))
			w.start(a, addrOf(1))
			w.start(b, addrOf(2))
			time.Sleep(secretLogEvery / 2)
			if len(log.with("DUNLIN_SECRET")) != 1 || len(log.with("crypt")) != 1 {
				t.Errorf("secrets %q: %q", secrets, log.with(""))
			}
		})
	}
}
