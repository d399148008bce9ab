package node

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/ring"
)

func TestTheLogNamesPeers(t *testing.T) {
	t.Parallel()
	n := start(t, settings(t, 1)[0])
	ready(t, n)
	var out strings.Builder
	log := slog.New(peerNames{slog.NewTextHandler(&out, nil), n}).With("op", "test")
	for peer, named := range map[any]bool{n.self(): true, n.self().String(): true, ring.NodeID{9}: false, "n7": false} {
		out.Reset()
		log.Warn("silent", "peer", peer, "err", "timeout")
		if strings.HasSuffix(out.String(), " peer_name="+n.cfg.Name+"\n") != named {
			t.Errorf("peer %v: %s", peer, &out)
		}
	}
}
