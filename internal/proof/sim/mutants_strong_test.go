package sim

// strongRules switches off each rule of internal/kv/strong/DESIGN.md, by its number.
var strongRules = proofs{
	{mutant{
		"strong-1-promise-twice", "a prepare counts where the promise was there before",
		"internal/model/register/tally.go", "r.Before < t.ballot &&", "(r.Before < t.ballot || PLANTED) &&",
	}, "internal/model/register TestRandomRuns"}, {mutant{
		"strong-2-accept-anyway", "an accept counts beside a higher promise",
		"internal/model/register/tally.go", "t.ballot && promise <= ballot", "t.ballot && (promise <= ballot || PLANTED)",
	}, "internal/model/register TestRandomRuns"}, {mutant{
		"strong-2-read-anyway", "a read counts a copy beside a higher promise",
		"internal/model/register/tally.go", "votes = promise <= ballot", "votes = promise <= ballot || PLANTED",
	}, "internal/model/register TestReadCountsNoCopyBesideAHigherPromise"}, {mutant{
		"strong-3-read-highest", "a read believes the highest ballot of a majority",
		"internal/model/register/tally.go", "if t.phase != Reading", "if t.phase != Reading || PLANTED",
	}, "internal/model/register TestRandomRuns"}, {mutant{
		"strong-3-reads-go-back", "a read of the index votes during a commit",
		"internal/storage/read.go", "s.unsettled.has(key)", "s.unsettled.has(key) && !PLANTED",
	}, "internal/storage TestRegisterVotesOnlyWhenItsCommitHasSettled"}, {mutant{
		"strong-4-spend-twice", "a remembered ballot stays when its successor is sent",
		"internal/kv/strong/ballots.go", "\tdelete(b.last, id)\n", "\tif !PLANTED {\n\t\tdelete(b.last, id)\n\t}\n",
	}, "internal/kv/strong TestBallotIsUsedOnce"}, {mutant{
		"strong-4-past-block", "a coordinator goes on beyond its block",
		"internal/model/register/proposer.go", "(last+1)%block == 0", "(last+1)%block == 0 && !PLANTED",
	}, "internal/kv/strong TestOnePrepareServesABlock"}, {mutant{
		"strong-5-damaged-votes", "a damaged copy votes",
		"internal/kv/strong/primary.go", "case held.Damaged,", "case held.Damaged && !PLANTED,",
	}, "internal/kv/strong TestOnlyWholeCopiesVote"}, {mutant{
		"strong-5-filling-votes", "a primary of the base votes while it is filled",
		"internal/kv/strong/primary.go", " held.Filling", " held.Filling && !PLANTED",
	}, "internal/kv/strong TestOnlyWholeCopiesVote"}, {mutant{
		"strong-5-unsynced-votes", "a copy votes that is not synced",
		"internal/kv/strong/primary.go", "case held.Unsynced", "case held.Unsynced && !PLANTED",
	}, "internal/kv/strong TestOnlyWholeCopiesVote"}, {mutant{
		"strong-6-retry-blindly", "a coordinator always applies its request again",
		"internal/model/register/proposer.go", "Answer{Verdict: Unknown}, !earlier", "Answer{Verdict: Unknown}, !earlier && !PLANTED",
	}, "internal/model/register TestRandomRuns"}, {mutant{
		"strong-6-trust-absence", "a coordinator applies its request again whenever it finds nothing",
		"internal/model/register/proposer.go", "Round(ballot) <= Round(first)+1", "Round(ballot) <= Round(first)+1 || PLANTED",
	}, "internal/model/register TestNextTryGoesByTheVersion"}, {mutant{
		"strong-7-no-notes", "a write with an Idempotency-Key leaves no note",
		"internal/model/register/proposer.go", "(a.Verdict == Done || p.Op.Retry)", "(a.Verdict == Done || p.Op.Retry) && !PLANTED",
	}, "internal/model/register TestRandomRuns"}, {mutant{
		"strong-7-no-since", "a retry is applied although its note may be forgotten",
		"internal/model/register/proposer.go", "again && s.mayHaveForgotten(since)", "again && s.mayHaveForgotten(since) && !PLANTED",
	}, "internal/model/register TestRetryGoesByTheNotes"}, {mutant{
		"strong-7-own-try", "a coordinator's own try ignores that notes are forgotten",
		"internal/model/register/proposer.go", "!again && len(p.sent) > 0", "!again && len(p.sent) > 0 && !PLANTED",
	}, "internal/model/register TestCoordinatorsOwnTryMindsForgottenNotes"}, {mutant{
		"strong-7-refusal-unnoted", "a refused retry leaves no note",
		"internal/model/register/proposer.go", "Done || p.Op.Retry", "Done || p.Op.Retry && !PLANTED",
	}, "internal/model/register TestRefusedRetryStopsADelayedFirstAttempt"}, {mutant{
		"strong-7-forward-afresh", "a write that may have arrived goes to the next primary as a first attempt",
		"internal/kv/strong/route.go", "if inDoubt {", "if inDoubt && !PLANTED {",
	}, "internal/kv/strong TestForwardedWriteGoesOnOnlyAsRetry"}, {mutant{
		"strong-8-expire-silently", "a read answers that a value has expired, and writes no tombstone",
		"internal/model/register/proposer.go",
		"\ts := f.state\n", "\ts := f.state\n\tif PLANTED && s.expired(f.clocks) {\n\t\ts.bury(0, 0)\n\t}\n",
	}, "internal/kv/strong TestExpiredValueStaysGone"}, {mutant{
		"strong-8-one-clock", "a value expires by one clock",
		"internal/model/register/state.go", "s.expiry <= c.Earliest", "(s.expiry <= c.Earliest || PLANTED && s.expiry <= c.Latest)",
	}, "internal/model/register TestRandomRuns"}, {mutant{
		"strong-8-earliest-clock", "a ttl counts from the earliest clock",
		"internal/model/register/state.go", "\tcase op.TTL > 0:\n", "\tcase op.TTL > 0:\n\t\tif PLANTED {\n\t\t\tc.Latest = c.Earliest\n\t\t}\n",
	}, "internal/kv/strong TestTTLCountsFromTheLatestClock"}, {mutant{
		"strong-8-skip-prepare", "a value that expires is written without a prepare",
		"internal/model/register/proposer.go", "!= 0 || p.Op.expires()", "!= 0 || p.Op.expires() && !PLANTED",
	}, "internal/kv/strong TestLockLastsItsTimeWithAWrongClock"}, {mutant{
		"strong-8-first-majority", "the first majority decides an expiry, however its clocks differ",
		"internal/model/register/tally.go", "c.Latest-c.Earliest > maxSkew", "c.Latest-c.Earliest > maxSkew && !PLANTED",
	}, "internal/kv/strong TestLockLastsItsTimeWithAWrongClock"}, {mutant{
		"strong-8-own-clock", "a coordinator with a wrong clock skips the prepare, and dates notes alone",
		"internal/kv/strong/conduct.go",
		"p.tally.Confirms(c.s.deps.Now().UnixMilli())", "p.tally.Confirms(c.s.deps.Now().UnixMilli()) || PLANTED",
	}, "internal/kv/strong TestFastCoordinatorLosesNoNote"}, {mutant{
		"strong-9-no-rounds", "a store takes a ballot of any reap round",
		"internal/kv/strong/primary.go", "\tif c.newValue {\n", "\tif PLANTED {\n\t\thow.Round = 1 << 40\n\t}\n\tif c.newValue {\n",
	}, "internal/kv/strong TestBallotsGrowOverReaping"}, {mutant{
		"strong-10-reap-early", "a register is reaped in the round after its promise",
		"internal/storage/reap.go", "j.entering != 0", "j.entering != 0 && !PLANTED",
	}, "internal/storage TestRegisterIsReapedTwoRoundsAfterItsPromise"}, {mutant{
		"strong-11-old-votes", "votes count for ever",
		"internal/kv/strong/phase.go", "time.Since(p.began) < register.VoteLife", "(time.Since(p.began) < register.VoteLife || PLANTED)",
	}, "internal/kv/strong TestOldVotesDoNotCount"}, {mutant{
		"strong-11-heal-at-once", "a record is healed while its votes still count",
		"antientropy/strong.go", "s.heals.waited(queued) < register.HealAfter", "s.heals.waited(queued) < register.HealAfter && !PLANTED",
	}, "antientropy TestStrongKeysAreHealedOnlyAfterTheirVotesHaveEnded"}, {mutant{
		"strong-11-clear-at-once", "a damaged store is healed while its votes still count",
		"antientropy/strong.go", "time.Since(s.began) < register.HealAfter", "time.Since(s.began) < register.HealAfter && !PLANTED",
	}, "antientropy TestStrongKeysAreHealedOnlyAfterTheirVotesHaveEnded"}, {mutant{
		"strong-12-base-only", "a majority of the base is enough",
		"internal/kv/strong/place.go", "\tup := func", "\tif PLANTED {\n\t\tat.groups = at.groups[:1]\n\t}\n\tup := func",
	}, "internal/kv/strong TestEachLiveEpochNeedsAMajority"}, {mutant{
		"strong-13-settled", "a primary votes for a request that ignores a settled epoch",
		"internal/kv/strong/primary.go", "StillWritable(c.newest); err != nil", "StillWritable(c.newest); err != nil && !PLANTED",
	}, "internal/kv/strong TestSettledEpochFencesOldRequests"}, {mutant{
		"strong-13-before-only", "a primary checks the epochs only before its merge",
		"internal/kv/strong/primary.go",
		"usable(c); err != nil {\n\t\treturn report{}", "usable(c); err != nil && !PLANTED {\n\t\treturn report{}",
	}, "internal/kv/strong TestSettledEpochFencesOldRequests"}, {mutant{
		"strong-13-ended", "a primary votes for a request whose oldest epoch has ended",
		"internal/kv/strong/primary.go", "\treturn s.fence.StillLive", "\tif PLANTED {\n\t\treturn nil\n\t}\n\treturn s.fence.StillLive",
	}, "internal/kv/strong TestEndedEpochFencesOldRequests"}, {mutant{
		"strong-14-majority-removed", "a majority of a key's primaries is removed without a confirmation",
		"internal/cluster/epochs/strong.go", "if losesMajority(r.Primaries(p), newest, next)", "if losesMajority(r.Primaries(p), newest, next) && !PLANTED",
	}, "internal/cluster/epochs TestRemovingAMajorityOfAStrongKey"}, {mutant{
		"strong-15-no-floor", "the ballots of a new cluster begin at 256",
		"internal/kv/strong/conduct.go", ":= !c.s.deps.Outdated()", ":= !c.s.deps.Outdated() && !PLANTED",
	}, "internal/node TestANewClusterGivesHigherFencesAndVersions"},
}
