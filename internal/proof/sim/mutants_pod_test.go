package sim

// podRules are bugs in --kubernetes.
var podRules = proofs{
	{mutant{
		"pod-removed", "a removed node empties its directory",
		"internal/node/lifecycle/leave.go", "return c.Gone() &&",
		"return PLANTED && (c.Gone() || c.Stopped()) || c.Gone() &&",
	}, "internal/node TestARemovedPodKeepsItsDirectory"}, {mutant{
		"pod-pause", "pods leave when their set is scaled to zero",
		"internal/node/pod/pod.go", "set.Replicas < p.N",
		"set.Replicas < p.N && !PLANTED",
	}, "internal/node/pod TestEnd"}, {mutant{
		"pod-claim", "a node stops without announcing its claim",
		"internal/observe/survey/ownstop.go", "\n\ts.stopping.Store(true)",
		"\ns.stopping.Store(!PLANTED)",
	}, "internal/observe/survey TestAtMostOneClaimOfAStopSucceeds"}, {mutant{
		"pod-later-node", "an interrupted erase takes the data of a later node",
		"internal/storage/dir_erase.go", "if !inhabited",
		"if PLANTED || !inhabited",
	}, "internal/storage TestAnInterruptedEraseSparesALaterNode"},
}
