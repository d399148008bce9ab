package node

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/dunlindb/dunlin/internal/storage"
)

// Without these files, a node would found another cluster over its records, forget a vote, or pass as the latest copy.
func TestANodeThatHasLostStateDoesNotStart(t *testing.T) {
	t.Parallel()
	n := start(t, settings(t, 1)[0])
	ready(t, n)
	if err := n.Stop(); err != nil {
		t.Fatal(err)
	}
	for name, harm := range map[string]func(state string) error{
		"all":                   os.RemoveAll,
		"found":                 func(state string) error { return os.Remove(filepath.Join(state, "found")) },
		"found cannot be saved": func(state string) error { return os.Mkdir(filepath.Join(state, "found.tmp"), 0o700) },
	} {
		cfg := n.cfg
		cfg.Data = duplicate(t, cfg.Data)
		if err := harm(filepath.Join(cfg.Data, "state")); err != nil {
			t.Fatal(err)
		}
		again, err := Start(t.Context(), cfg, slog.New(slog.DiscardHandler), Deps{})
		if err == nil {
			t.Errorf("%s: the node starts; stopped: %v", name, again.Stop())
		} else if !errors.Is(err, storage.ErrDamaged) && !errors.Is(err, storage.ErrDirectory) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// An operator deletes state/seen of one node, and forgets state/frames. The node must not take the others for copies.
func TestFramesWithoutTheirStartsRefuseNobody(t *testing.T) {
	t.Parallel()
	var nodes []*Node
	for _, c := range settings(t, 3) {
		c.Partitions = 8
		nodes = append(nodes, start(t, c))
	}
	ready(t, nodes...)
	put(t, nodes[0], 0, "v")
	awaitTold(t, nodes[2:], nodes[0])
	awaitTold(t, nodes[2:], nodes[1])
	cfg := nodes[2].cfg
	if err := errors.Join(nodes[2].Stop(), os.Remove(filepath.Join(cfg.Data, "state", "seen"))); err != nil {
		t.Fatal(err)
	}
	nodes[2] = start(t, cfg)
	ready(t, nodes[2])
	ready(t, nodes...)
}

// These files may be lost, so damage of them need not cost the node.
func TestADamagedCacheDoesNotStopAStart(t *testing.T) {
	n := start(t, settings(t, 1)[0])
	ready(t, n)
	if err := n.Stop(); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"peers", "capabilities"} {
		c := n.cfg
		c.Data = duplicate(t, c.Data)
		if err := os.Truncate(filepath.Join(c.Data, "state", name), 5); err != nil {
			t.Fatal(err)
		}
		again, err := Start(t.Context(), c, slog.New(slog.DiscardHandler), Deps{})
		if err == nil {
			err = again.Stop()
		}
		if err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}
