package sim

import (
	"math/rand/v2"
	"slices"
	"time"
)

// callerStream draws Plan.Callers.
const callerStream = 1 << 26

// drawCalls draws a schedule in which no hint counts toward a quorum. The clients' default requests then promise as much as strict ones.
// The schedule has five nodes and no fault, or three nodes and one fault at a time.
func (p *Plan) drawCalls(r *rand.Rand) {
	p.only()
	p.Regions, p.Frail = nil, ""
	p.Callers, p.NoHints, p.Retries, p.LWW, p.OS, p.Spares = true, true, true, true, false, 0
	p.Nodes, p.Clients, p.Length, p.Pause, p.Skew = 3, 3, 40*time.Second, 200*time.Millisecond, min(p.Skew, time.Minute)
	switch r.IntN(3) {
	case 0:
		p.Nodes = 5
	case 1:
		p.addFault("crash", 1)
	default:
		p.addFault("isolate", 1)
		p.addFault("freeze", 1)
	}
}

// keepsProcesses reports whether the schedule is known to restart no node.
func (p *Plan) keepsProcesses() bool { return p.NoHints && !slices.Contains(p.Faults, "crash") }
