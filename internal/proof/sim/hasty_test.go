package sim

import (
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/tier"
)

func TestAnOperatorRestartsASurvivorFirst(t *testing.T) { runMistake(t, "restart first") }

func TestAnOperatorForgetsTwoMounts(t *testing.T) { runMistake(t, "unmounted") }

func runMistake(t *testing.T, mistake string) {
	tier.Heavy(t)
	p := Plan{Seed: 1, Clients: 2, Keys: 2, Once: 30, Pause: 300 * time.Millisecond, Size: 60, Patience: 2 * time.Second}
	p.hasty(mistake)
	p.Length = 30 * time.Second
	res, wall := simulate(t, p)
	report(t, res, wall)
	if res.Faults[mistake] == 0 || res.Faults["force"] > 0 {
		t.Errorf("the operator must make the mistake, and use no force: %v", res.Faults)
	}
}

// hasteRules are bugs in the guards of remove, replace and --replace.
var hasteRules = proofs{
	{mutant{
		"haste-needs-force", "remove and replace fail after a survivor's restart",
		"internal/cluster/survivors.go", "	for c.mayDecide() == nil {", "	for c.mayDecide() == nil && !PLANTED {",
	}, "internal/proof/sim TestAnOperatorRestartsASurvivorFirst"}, {mutant{
		"haste-minority", "half of the members remove the others without --force",
		"internal/cluster/epochs/lost.go", "	switch {\n	case lead <= 0:",
		"	switch {\ncase lead == 0 && PLANTED:\nreturn BareMajority\ncase lead <= 0:",
	}, "internal/cluster TestRemovalWithoutAVoteNeedsAMajorityAndAllOthers"}, {mutant{
		"haste-unnamed", "a vote is skipped while a member that is not named is down",
		"internal/cluster/epochs/lost.go", "len(others) > 0 {", "len(others) > 0 && !PLANTED {",
	}, "internal/cluster/epochs TestWhenAVoteMayBeSkipped"}, {mutant{
		"haste-strong", "a vote is skipped although a strong bucket is at risk",
		"internal/cluster/epochs/lost.go", "len(buckets) == 0 {", "len(buckets) == 0 || PLANTED {",
	}, "internal/cluster TestRemovalWithoutAVoteSparesStrongBuckets"}, {mutant{
		"haste-lost-message", "a lost message passes for a member that cannot vote",
		"internal/cluster/survivors.go", "errors.Is(err, errPromised) {", "errors.Is(err, errPromised) || PLANTED {",
	}, "internal/cluster TestSurvivorsThatVoteForceNothing"}, {mutant{
		"haste-no-wait", "--replace gives up both holders of a default write at once",
		"internal/cluster/mountwait.go", ">= mountWait {", ">= mountWait || PLANTED {",
	}, "internal/proof/sim TestAnOperatorForgetsTwoMounts"}, {mutant{
		"haste-second-mount", "the return of one volume ends the wait for the other",
		"internal/cluster/mountwait.go", "!risky && !n.accompanied {", "!risky && (!n.accompanied || PLANTED) {",
	}, "internal/cluster TestTwoEmptyNodesWait"}, {mutant{
		"haste-unfilled", "a replacement that is not filled counts as a holder",
		"internal/cluster/epochs/lost.go", "if !member {", "if !member || PLANTED && r != live[len(live)-1] {",
	}, "internal/cluster TestAnEmptyNodeWaitsWhileAnotherIsNotFilled"}, {mutant{
		"haste-by-gossip", "a holder that has just died counts until gossip reports its death",
		"internal/cluster/join.go", "j.risky ||", "j.risky && !PLANTED ||",
	}, "internal/cluster TestAnEmptyNodeWaitsForAHolderThatOnlySeemsAlive"}, {mutant{
		"haste-few-replicas", "--replace waits although keys have fewer than three replicas",
		"internal/cluster/epochs/lost.go", "len(primaries) >= 3 &&", "(len(primaries) >= 3 || PLANTED) &&",
	}, "internal/cluster/epochs TestWhichReplacementsRiskDefaultWrites"},
}
