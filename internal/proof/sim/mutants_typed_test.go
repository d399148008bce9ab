package sim

const removals = "internal/proof/sim TestRemovalsAcrossACut"

// typedRules are bugs in the changes of counters, sets and documents. The checker must find all but the last, which breaks no promise
// about values.
var typedRules = proofs{
	{mutant{
		"typed-stranded-returns", "a removal leaves the entries of an attempt that it has not seen",
		"internal/model/crdt/stranded.go", "	if len(s.entries) == 0 {", "	if len(s.entries) == 0 || PLANTED {",
	}, removals}, {mutant{
		"typed-stranded-key", "an attempt that a DELETE has not seen brings the key back, empty",
		"internal/model/crdt/stranded.go", "slices.ContainsFunc(p.state.rows, addsWrite)",
		"(PLANTED || slices.ContainsFunc(p.state.rows, addsWrite))",
	}, removals}, {mutant{
		"typed-removal-unread", "a removal goes on although its read has failed",
		"coordinator/change.go", "	q.Outcome = peer.None",
		"	if PLANTED && s.req.Sloppy && q.Cause == peer.CauseUnavailable {\nreturn GetResult{Degraded: true}, nil\n}\nq.Outcome = peer.None",
	}, removals}, {mutant{
		"typed-removal-by-hints", "a removal goes on although its read has heard only hints",
		"coordinator/change.go", "needsPrimary && got.primaries == 0:", "needsPrimary && got.primaries == 0 && !PLANTED:",
	}, removals}, {mutant{
		"typed-degraded-silent", "a change does not say that its read fell short",
		"coordinator/change.go", "s.degraded = got.Degraded", "s.degraded = got.Degraded && !PLANTED",
	}, removals}, {mutant{
		"typed-stored-alone", "a node stores a write although it has learned that it cannot reach W",
		"coordinator/putlook.go", "if s.replaceDownPrimaries(); s.core.impossible() {",
		"if s.replaceDownPrimaries(); s.core.impossible() && !PLANTED {",
	}, "coordinator TestANodeThatWasJustCutOffStoresNothing"},
}
