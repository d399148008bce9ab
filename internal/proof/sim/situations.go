package sim

import (
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"time"
)

// situation is something that a part of the schedules has, most of them instead of the other faults.
type situation struct {
	name   string
	share  int    // percent of the schedules that have it. Every schedule has it for which DUNLIN_SITUATIONS names it
	stream uint64 // of its draws: the older of testdata/seeds.txt draw nothing
	draw   func(p *Plan, r *rand.Rand)
}

// situations are drawn in this order, each from a stream of its own: one that is off changes nothing in the others.
var situations = []situation{
	{"retries", 30, 1043, (*Plan).drawRetries},
	{"removals", 15, 1081, (*Plan).drawRemovals},
	{"storage", 8, 1044, (*Plan).drawStorage},
	{"restores", 8, 1047, (*Plan).drawRestores},
	{"members", 8, 1048, (*Plan).drawMembers},
	{"reads", 5, 1049, (*Plan).drawReads},
	{"reaping", 5, 1050, (*Plan).drawReaping},
	{"cancellations", 3, 1101, (*Plan).drawCancellations},
	{"clocks", 5, 1051, (*Plan).drawClocks},
	{"copies", 0, 1052, (*Plan).drawCopies},
	{"regions", 6, 1054, (*Plan).drawRegions},
	{"sick", 8, 3401, (*Plan).drawSick},
	{"stalls", 15, 3485, (*Plan).drawStalls},
	{"corrections", 30, 9420, (*Plan).drawCorrections},
	{"calls", 5, 9650, (*Plan).drawCalls},
	{"haste", 5, 9703, (*Plan).drawHaste},
	{"healing", 8, 9807, (*Plan).drawHealing},
	{"followers", 30, 3379, (*Plan).drawFollowers},
}

func (p *Plan) drawSituations() {
	named := strings.Split(os.Getenv("DUNLIN_SITUATIONS"), ",")
	for _, x := range situations {
		r := rand.New(rand.NewPCG(p.Seed, x.stream))
		if r.IntN(100) < x.share || slices.Contains(named, x.name) {
			x.draw(p, r)
		}
	}
}

// drawRetries draws contests, in which several clients send the same writes to several nodes.
func (p *Plan) drawRetries(r *rand.Rand) {
	if p.OS {
		return
	}
	p.addFault("contest", 4+r.IntN(5))
	p.Retries, p.LWW = true, r.IntN(100) < 70
}

// only leaves nothing of the other faults and changes, so that an aimed one is not held up by them.
func (p *Plan) only() {
	p.Faults, p.strength, p.Changes, p.changes = nil, map[string]int{}, nil, nil
	p.Gap, p.AtOnce, p.Length = 2*time.Second, 1, 90*time.Second
	p.NetFaults.loss, p.NetFaults.spike, p.Losses, p.LeastW = 0, 0, 0, 0
}

// frail gives one machine real files, of which something may be lost. So a write asks for two replicas.
func (p *Plan) frail() {
	p.only()
	p.Frail, p.LeastW, p.Least, p.R, p.W, p.OS = "n1", 2, false, 2, 2, false
}

// drawStorage draws damage in the journal of one machine.
func (p *Plan) drawStorage(*rand.Rand) {
	p.frail()
	p.addFault("decay", 1)
}

// drawRestores draws old copies of the data directory of one machine, which operators put back.
func (p *Plan) drawRestores(*rand.Rand) {
	p.frail()
	p.changes, p.ChangeGap, p.Operators = map[string]int{}, 2*time.Second, 1
	p.addChange("restore", 1)
}

// drawCopies draws old copies that are put back while operators change the members.
func (p *Plan) drawCopies(r *rand.Rand) {
	p.drawRestores(r)
	p.Length, p.ChangeGap, p.Operators, p.Spares = 3*time.Minute, time.Second, 3, 2
	p.changes["restore"] = 2
	for _, name := range []string{"update", "join", "leave", "cancel"} {
		p.addChange(name, 2)
	}
}

// drawMembers draws changes of the members that overlap.
func (p *Plan) drawMembers(*rand.Rand) {
	p.only()
	p.Parts, p.Zones, p.Length, p.Losses = 64, 1, 3*time.Minute, 1
	p.Nodes, p.Spares, p.LeastW, p.Least, p.R, p.W, p.OS = 7, 2, 2, false, 2, 2, false
	p.changes, p.ChangeGap, p.Operators = map[string]int{}, 2*time.Second, 1
	p.addChange("overlap", 1)
}

// drawReads draws hints that gather with several nodes.
func (p *Plan) drawReads(*rand.Rand) {
	p.only()
	p.Nodes, p.Least, p.R, p.W, p.OS, p.HintBytes = 5, false, 2, 2, false, 0
	p.addFault("standins", 1)
}

// drawReaping draws buckets that get a number of replicas of their own while something is reaped.
func (p *Plan) drawReaping(*rand.Rand) {
	p.only()
	p.Nodes, p.Least, p.R, p.W, p.OS, p.Reap, p.Retries = 5, false, 2, 2, false, time.Second, false
	p.changes, p.ChangeGap, p.Operators = map[string]int{}, 2*time.Second, 1
	p.addChange("regroup", 1)
}

// drawClocks draws clocks that are hours apart, and jump by hours, beside all other faults. Requests are not repeated: for how long they
// are remembered depends on the clocks.
func (p *Plan) drawClocks(r *rand.Rand) {
	if p.strength["contest"]+p.strength["strand"] > 0 {
		return
	}
	p.Retries = false
	p.Skew = time.Duration(1+r.IntN(10)) * time.Hour
	p.addFault("clock", 1+r.IntN(4))
}
