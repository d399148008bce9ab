package cluster

import (
	"bytes"
	"context"
	"log/slog"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/dunlindb/dunlin/ring"
)

const (
	secretLogEvery = time.Minute      // limits the warning about another secret
	suspicionLasts = 30 * time.Second // a death within this time after a failed probe counts as its result
)

// These match memberlist's lines.
var (
	// The cluster reports these itself, once and with advice. A stream without a label is a peek that has ended early.
	reportedLine = regexp.MustCompile(`^(ignoring alive message|Conflicting address|Push/Pull with|Failed to push local state|` +
		`Got ping for unexpected node|discarding stream with unacceptable label ""|` +
		`Failed fallback TCP ping|Failed to send (ack|UDP ping|UDP compound ping|indirect ping|indirect UDP ping))`)
	secretLine  = regexp.MustCompile(`no installed keys could decrypt|Decrypt packet failed|remote state is (not )?encrypted`)
	suspectLine = regexp.MustCompile(`^(?:Suspect|Marking) (\S+) (?:has|as) failed`)
)

// gossipLog turns memberlist's "[WARN] memberlist: …" lines into slog records, until it is closed: memberlist's Shutdown
// does not wait for a probe under way, which would log into a node that is over.
type gossipLog struct {
	log    *slog.Logger
	mu     sync.RWMutex // held while a line is written, so that close waits for it
	closed bool

	notes    sync.Mutex           // guards the rest
	warned   time.Time            // of another secret
	suspects map[string]time.Time // by node id: when a probe last failed
}

func (g *gossipLog) close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.closed = true
}

func (g *gossipLog) Write(p []byte) (int, error) {
	g.mu.RLock()
	defer g.mu.RUnlock()
	if g.closed {
		return len(p), nil
	}
	line := string(bytes.TrimSpace(p))
	level := slog.LevelDebug
	if end := strings.Index(line, "] "); strings.HasPrefix(line, "[") && end > 0 {
		switch line[1:end] {
		case "ERR", "ERROR":
			level = slog.LevelWarn
		case "WARN":
			level = slog.LevelInfo
		}
		line = line[end+2:]
	}
	line = strings.TrimPrefix(line, "memberlist: ")
	switch suspect := suspectLine.FindStringSubmatch(line); {
	case suspect != nil:
		g.suspect(suspect[1])
	case secretLine.MatchString(line):
		g.warnOfSecret(line)
		level = slog.LevelDebug
	case reportedLine.MatchString(line):
		level = slog.LevelDebug
	}
	g.log.Log(context.Background(), level, line, "op", "gossip")
	return len(p), nil
}

func (g *gossipLog) warnOfSecret(line string) {
	g.notes.Lock()
	due := time.Since(g.warned) >= secretLogEvery
	if due {
		g.warned = time.Now()
	}
	g.notes.Unlock()
	if due {
		g.log.Warn("another node does not have the same secret as this one, so the two cannot work together; "+
			"if both belong to one cluster, give all nodes the same --secret (DUNLIN_SECRET)", "op", "gossip", "err", line)
	}
}

func (g *gossipLog) suspect(id string) {
	g.notes.Lock()
	defer g.notes.Unlock()
	if g.suspects == nil || len(g.suspects) >= maxPeers {
		g.suspects = map[string]time.Time{}
	}
	g.suspects[id] = time.Now()
}

// takeSuspicion reports whether this node has just failed to reach another one, and forgets that.
func (g *gossipLog) takeSuspicion(id ring.NodeID) bool {
	g.notes.Lock()
	defer g.notes.Unlock()
	at := g.suspects[id.String()]
	delete(g.suspects, id.String())
	return time.Since(at) < suspicionLasts
}

// logLiveness logs that a member has died or is back. memberlist's events do not say whether a node announced its stop; only its log
// shows the failed probes. So in a large cluster only the nodes that probed the member warn. mu is held.
func (c *Cluster) logLiveness(id ring.NodeID, p *remote) {
	suspected := c.gossipLog.takeSuspicion(id)
	if c.layout == nil || !c.state.Member(id) {
		return
	}
	who := []any{"op", "gossip", "peer", id} // the node's logger adds the name
	switch {
	case p.alive:
		c.log.Info("a member is up again", who...)
	case suspected:
		c.log.Warn("a member does not answer, so its keys have one replica less, and requests that need it fail; "+
			"check its process, its host and the network, and replace or remove it if it is lost", who...)
	default:
		c.log.Info("a member is down", who...)
	}
}
