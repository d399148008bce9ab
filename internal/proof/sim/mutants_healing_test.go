package sim

// healingRules are bugs in --heal-after: one for each guard.
var healingRules = proofs{
	{mutant{
		"healing-setting", "a member without the setting has no say",
		"internal/node/giveup/giveup.go", "\t\tdefault:\n\t\t\tc.up",
		"case PLANTED && found.Members[m.ID].Healing == nil:\ndefault:\nc.up",
	}, "internal/proof/sim TestHealingWaitsForItsGuard"}, {mutant{
		"healing-paused", "the pause of another member is ignored",
		"internal/node/giveup/giveup.go", "func (c facts) paused() *Hold {",
		"func (c facts) paused() *Hold {\nif PLANTED {\nreturn nil\n}",
	}, "internal/node/giveup TestGuards"}, {mutant{
		"healing-several", "one of several silent members is judged alone",
		"internal/node/giveup/giveup.go", "len(v.Down) > 1",
		"len(v.Down) > 1 && !PLANTED",
	}, "internal/proof/sim TestHealingHoldsStillInASplit"}, {mutant{
		"healing-disputed", "a member is given up although gossip lists it as alive",
		"internal/node/giveup/giveup.go", "func (c facts) disputed() *Hold {",
		"func (c facts) disputed() *Hold {\nif PLANTED {\nreturn nil\n}",
	}, "internal/proof/sim TestHealingHoldsStillBesideBadLinks"}, {mutant{
		"healing-unsound", "a sick member vouches for its copies",
		"internal/node/giveup/giveup.go", "func (c facts) unsound() *Hold {",
		"func (c facts) unsound() *Hold {\nif PLANTED {\nreturn nil\n}",
	}, "internal/proof/sim TestHealingWaitsForItsGuard"}, {mutant{
		"healing-restoring", "a second member is given up during the fill",
		"internal/node/giveup/giveup.go", "func (c facts) restoring() *Hold {",
		"func (c facts) restoring() *Hold {\nif PLANTED {\nreturn nil\n}",
	}, "internal/proof/sim TestASecondDeathDuringAHealing"}, {mutant{
		"healing-votes", "the countdown runs although too few members vote",
		"internal/node/giveup/giveup.go", "func (c facts) votes() *Hold {",
		"func (c facts) votes() *Hold {\nif PLANTED {\nreturn nil\n}",
	}, "internal/proof/sim TestHealingNeverForces"}, {mutant{
		"healing-only-copy", "the only copy of a key is given up",
		"internal/node/giveup/giveup.go", "func (c facts) onlyCopy() *Hold {",
		"func (c facts) onlyCopy() *Hold {\nif PLANTED {\nreturn nil\n}",
	}, "internal/proof/sim TestHealingKeepsAnOnlyCopy"}, {mutant{
		"healing-hints", "a hint for a live member does not delay a healing",
		"internal/node/giveup/giveup.go", "func (c facts) hints() *Hold {",
		"func (c facts) hints() *Hold {\nif PLANTED {\nreturn nil\n}",
	}, "internal/proof/sim TestHealingWaitsForTheComparison"}, {mutant{
		"healing-uncompared", "a member is given up before the others are equal",
		"internal/node/giveup/giveup.go", "func (c facts) uncompared() *Hold {",
		"func (c facts) uncompared() *Hold {\nif PLANTED {\nreturn nil\n}",
	}, "internal/proof/sim TestHealingWaitsForTheComparison"}, {mutant{
		"healing-region", "a region loses its last member",
		"internal/node/giveup/plan.go", "MembersIn(region)), 1) })",
		"MembersIn(region)), 1) }) && !PLANTED",
	}, "internal/node/giveup TestGuards"}, {mutant{
		"healing-replicas", "a healing leaves fewer replicas",
		"internal/node/giveup/plan.go", "len(r.PrimariesIn(p, region)) })",
		"len(r.PrimariesIn(p, region)) }) && !PLANTED",
	}, "internal/node/giveup TestGuards"}, {mutant{
		"healing-two-left", "a healing leaves two members",
		"internal/node/giveup/plan.go", "min(len(r.Members()), 3) })",
		"min(len(r.Members()), 3) }) && !PLANTED",
	}, "internal/node/giveup TestGuards"}, {mutant{
		"healing-zone", "a zone loses its last member",
		"internal/node/giveup/plan.go", "zones(r, region) })",
		"zones(r, region) }) && !PLANTED",
	}, "internal/proof/sim TestHealingWaitsForItsGuard"}, {mutant{
		"healing-room", "a healing fills the disks",
		"internal/node/giveup/plan.go", "len(short) > 0",
		"len(short) > 0 && !PLANTED",
	}, "internal/node/giveup TestGuards"}, {mutant{
		"healing-spare", "any waiting node is a spare",
		"internal/node/giveup/plan.go", "func (c facts) unfit(spare ring.Member) *Hold {",
		"func (c facts) unfit(spare ring.Member) *Hold {\nif PLANTED {\nreturn nil\n}",
	}, "internal/node/giveup TestGuards"}, {mutant{
		"healing-own-wait", "only the wait of the proposer counts",
		"internal/node/giveup/giveup.go", "\t\tv.Left = max(",
		"if PLANTED {\ncontinue\n}\nv.Left = max(",
	}, "internal/node/giveup TestTheLongestWaitCounts"}, {mutant{
		"healing-absences", "the wait does not begin anew when a member returns",
		"internal/node/selfheal/keeper.go", "m.Since.After(since)",
		"m.Since.After(since) && (m.ID == k.Self.ID || !PLANTED)",
	}, "internal/proof/sim TestAMemberThatReturnsInTimeStays"}, {mutant{
		"healing-early-probe", "a new node is ready before it is filled",
		"internal/node/selfheal/filled.go", "if k.filled.Load()",
		"if k.filled.Load() || PLANTED",
	}, "internal/proof/sim TestMachinesAreCattle"},
}
