package sim

import "testing"

func TestAnOperatorStartsASnapshot(t *testing.T) { runMistake(t, "snapshot") }

func TestAnOperatorStartsTheFirstNodeWithoutItsVolume(t *testing.T) { runMistake(t, "refound") }

// misstartRules are bugs in the guards against copies and second clusters.
var misstartRules = proofs{
	{mutant{
		"misstart-blind", "a copy does not look for its original",
		"internal/cluster/twin.go", "	if peer.body != nil && peer.body.ID == f.self {",
		"	if PLANTED {\nreturn nil\n}\n	if peer.body != nil && peer.body.ID == f.self {",
	}, "internal/proof/sim TestAnOperatorStartsASnapshot"}, {mutant{
		"misstart-late", "a copy looks for its original only at its start",
		"internal/cluster/twin.go", "		t := c.twins.in(", "if PLANTED {\nreturn true\n}\n		t := c.twins.in(",
	}, "internal/cluster TestACopyThatReachesItsOriginalLateStaysSilent"}, {mutant{
		"misstart-handshake", "a copy shakes hands before it has looked for its original",
		"internal/cluster/cluster.go", "!p.heard && c.pendingLocked() == nil", "!p.heard && c.pendingLocked() == nil && !PLANTED",
	}, "internal/cluster TestACopyThatReachesItsOriginalLateStaysSilent"}, {mutant{
		"misstart-bridge", "a copy whose original is down shows the other copies to their originals",
		"internal/cluster/twin.go", "p.Start != m.Start {", "p.Start != m.Start && !PLANTED {",
	}, "internal/cluster TestAClusterOfCopiesKeepsAwayWhenTheNetworksMeet"}, {mutant{
		"misstart-forgets", "a copy gets in when it restarts while its original is down",
		"internal/cluster/twin.go", "cause: causeCopy, lasts: true", "cause: causeCopy, lasts: !PLANTED",
	}, "internal/cluster TestASilencedCopyStaysOutWhileItsOriginalIsDown"}, {mutant{
		"misstart-gossips", "a refused copy goes on gossiping",
		"internal/cluster/outage.go", "if c.Silent() && !stopping {", "if c.Silent() && !stopping && !PLANTED {",
	}, "internal/cluster TestARefusedCopyDoesNotBlockItsOriginal"}, {mutant{
		"misstart-refounds", "a wiped first node goes on as a second cluster",
		"internal/cluster/view.go", "; wrong {", "; wrong && !PLANTED {",
	}, "internal/proof/sim TestAnOperatorStartsTheFirstNodeWithoutItsVolume"}, {mutant{
		"misstart-removed", "a removed node serves after a restart",
		"internal/cluster/outage.go", "causeRemoved, c.pendingLocked() == nil", "causeRemoved, c.pendingLocked() == nil && !PLANTED",
	}, "internal/cluster TestARemovedNodeRemembersItsRemoval"},
}
