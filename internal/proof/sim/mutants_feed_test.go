package sim

// feedRules are bugs in the following of a bucket. The number in a name is that of a rule in internal/kv/feed/DESIGN.md.
var feedRules = proofs{
	{mutant{
		"feed-01-merges-unlogged", "a copy that comes by a hint or a repair makes no entry",
		"internal/storage/write_logs.go", "	e.log.quiet = o.opt.Fill ==",
		"	e.log.quiet = PLANTED && o.write == nil && o.update == nil || o.opt.Fill ==",
	}, "internal/storage TestLogHasChangesOfSiblings"}, {mutant{
		"feed-02-entries-die", "a scan leaves out the keys that have no record any more",
		"internal/storage/write_logs.go", "	return s.logs.Scan(ctx, q)",
		"page, err := s.logs.Scan(ctx, q)\nif PLANTED {\nall := page.Entries\npage.Entries = nil\nfor _, e := range all {\n" +
			"for p := range s.opt.Partitions {\nif got, _ := s.Peek(replica.Key{Partition: p, Bucket: q.Bucket, Key: e.Key}); got.Found {\n" +
			"page.Entries = append(page.Entries, e)\nbreak\n}\n}\n}\n}\nreturn page, err",
	}, "internal/storage TestEntriesOutliveTheirRecords"}, {mutant{
		"feed-03-scan-ahead", "a scan shows entries whose changes reads do not show yet",
		"internal/storage/changelog/scan.go", "	if err := s.awaitSettled(ctx); err != nil {",
		"	if err := func() error {\nif PLANTED {\nreturn nil\n}\nreturn s.awaitSettled(ctx)\n}(); err != nil {",
	}, "internal/storage TestScanWaitsUntilReadsShowItsEntries"}, {mutant{
		"feed-04-read-one", "a page reads its keys from one replica",
		"internal/kv/feed/view.go", "	v.read = kv.ReadOptions{R:", "if PLANTED {\nlevel = 1\n}\nv.read = kv.ReadOptions{R:",
	}, "internal/kv/feed TestEachKeyIsReadOnceFromAMajority"}, {mutant{
		"feed-04-passes-unread", "a position passes keys that did not fit the page",
		"internal/kv/feed/page.go", "return !read[e.Key] }); i >= 0 {", "return !read[e.Key] }); i >= 0 && !PLANTED {",
	}, "internal/kv/feed TestNoPositionPassesAnUnreadKey"}, {mutant{
		"feed-05-silent-forgotten", "a silent member loses its position",
		"internal/kv/feed/page.go", "		if sc.err != nil {\n",
		"if sc.err != nil {\nif PLANTED {\ndelete(r.cursor.positions, memberTag(sc.member.ID))\n}\n",
	}, "internal/kv/feed TestASilentMemberKeepsItsPosition"}, {mutant{
		"feed-06-ends-after-listing", "a cursor takes the ends of the logs when its listing has ended",
		"internal/kv/feed/page.go", "r.cursor.after, r.cursor.stage = \"\", catchingUp",
		"if PLANTED {\n_ = r.begin(ctx)\n}\nr.cursor.after, r.cursor.stage = \"\", catchingUp",
	}, "internal/kv/feed TestWritesDuringTheListingAreNotLost"}, {mutant{
		"feed-06-exact-clocks", "a member without a position is read from the cursor's birth on",
		"internal/kv/feed/scan.go", "	if r.cursor.born != 0 {",
		"if PLANTED {\nq.Since = 1000 * r.cursor.born\n} else if r.cursor.born != 0 {",
	}, "internal/kv/feed TestAMemberWithoutAPositionIsReadFromBeforeTheBirth"}, {mutant{
		"feed-06-late-horizon", "a log that began after a cursor's birth answers it",
		"internal/storage/changelog/head.go", "!placed && h.HorizonTime != 0", "!placed && h.HorizonTime != 0 && !PLANTED",
	}, "internal/storage TestTrimmingOfLog"}, {mutant{
		"feed-06-broken-young-log", "a log that has begun anew passes for a young one",
		"internal/storage/changelog/head.go", "q.Young && h.Unbroken", "q.Young && (h.Unbroken || PLANTED)",
	}, "internal/storage TestAYoungLogAnswersUntilItLosesAnEntry"}, {mutant{
		"feed-07-below-horizon", "a position among trimmed entries is accepted",
		"internal/storage/changelog/head.go", "placed && q.From.Number < h.Horizon", "placed && q.From.Number < h.Horizon && !PLANTED",
	}, "internal/storage TestTrimmingOfLog"}, {mutant{
		"feed-07-trims-duty", "entries that have to be repeated are trimmed",
		"internal/storage/changelog/maintain.go", "!h.mayRepeat(e.number)", "(PLANTED || !h.mayRepeat(e.number))",
	}, "internal/storage TestEntriesAreRepeatedWhenTheChangeHasEnded"}, {mutant{
		"feed-08-any-run", "a position of an unknown run is accepted",
		"internal/storage/changelog/head.go", "placed && !h.knows(q.From)", "placed && !h.knows(q.From) && !PLANTED",
	}, "internal/storage TestPowerCutEndsOnlyPositionsThatSawTooMuch"}, {mutant{
		"feed-08-snapshot-undone", "a position survives a power cut that undid its snapshot",
		"internal/storage/changelog/head.go", "max(p.Number, p.Seen) <= end",
		"max(p.Number, p.Seen) <= end || PLANTED && p.Number <= end",
	}, "internal/storage TestPowerCutEndsOnlyPositionsThatSawTooMuch"}, {mutant{
		"feed-08-gap", "a log goes on after an earlier release has run",
		"internal/storage/changelog/set.go", "whole && damage == nil", "(whole || PLANTED) && damage == nil",
	}, "internal/storage TestLogBeginsAnewAfterAnEarlierRelease"}, {mutant{
		"feed-08-lost-frame", "a log goes on after a frame of the journal was lost",
		"internal/storage/dir.go", "m.LossSegment, m.LogsWhole = segment, false",
		"m.LossSegment, m.LogsWhole = segment, m.LogsWhole && PLANTED",
	}, "internal/storage TestLogBeginsAnewAfterDamageOfTheJournal"}, {mutant{
		"feed-08-late-log", "a log that began during a filling goes on after it",
		"internal/storage/changelog/members.go", "	if h.Late {", "	if h.Late && !PLANTED {",
	}, "internal/storage TestLateLogBeginsAnewWhenTheChangeHasEnded"}, {mutant{
		"feed-09-loud-filling", "the first copy of a gained partition is logged",
		"antientropy/logged.go", "!x.s.fills.wasCopied(pt)", "!x.s.fills.wasCopied(pt) && !PLANTED",
	}, "antientropy TestFillingTellsTheLog"}, {mutant{
		"feed-10-gives-unlogged", "a node that is being filled does not log the keys that its peer lacks",
		"antientropy/logged.go", "pt.want && x.s.deps.HasLog", "pt.want && !PLANTED && x.s.deps.HasLog",
	}, "antientropy TestFillingTellsTheLog"}, {mutant{
		"feed-10-only-gains", "a node that is being filled logs a key only if it gains something",
		"internal/storage/write_logs.go", "o.opt.Fill != replica.FillNone", "o.opt.Fill != replica.FillNone && !PLANTED",
	}, "internal/storage TestLogWhileFilling"}, {mutant{
		"feed-11-no-repeat", "entries from a filling are not repeated after the change",
		"internal/storage/changelog/members.go", "again.pending() && again.From <= again.To",
		"again.pending() && again.From <= again.To && !PLANTED",
	}, "internal/storage TestEntriesAreRepeatedWhenTheChangeHasEnded"}, {mutant{
		"feed-12-losses-ignored", "a cursor survives two losses",
		"internal/storage/changelog/head.go", "q.Epoch < h.scope(q.AllRegions).Losses[0]",
		"q.Epoch < h.scope(q.AllRegions).Losses[0] && !PLANTED",
	}, "internal/storage TestTwoLossesEndACursor"}, {mutant{
		"feed-12-single-copy", "a cursor survives the end of an epoch with one copy",
		"internal/storage/changelog/members.go", "s.Single != 0 && s.Single < oldest", "s.Single != 0 && s.Single < oldest && !PLANTED",
	}, "internal/storage TestTwoLossesEndACursor"}, {mutant{
		"feed-13-whole-in-debt", "a page is whole although a member has entries to repeat",
		"internal/kv/feed/page.go", "&& !sc.Owes &&", "&& (!sc.Owes || PLANTED) &&",
	}, "internal/kv/feed TestOnlyAWholePageRenewsTheEpoch"}, {mutant{
		"feed-13-complete-too-soon", "a page is complete although members are silent",
		"internal/kv/feed/page.go", "whole := len(r.page.Missing) == 0", "whole := len(r.page.Missing) == 0 || PLANTED",
	}, "internal/kv/feed TestOnlyAWholePageRenewsTheEpoch"}, {mutant{
		"feed-13-complete-in-change", "a page is complete while members change",
		"internal/kv/feed/page.go", "whole && oldest == newest", "whole && (oldest == newest || PLANTED)",
	}, "internal/kv/feed TestOnlyAWholePageRenewsTheEpoch"}, {mutant{
		"feed-14-region-without-copies", "a region that lacks copies in a live epoch answers",
		"internal/kv/feed/view.go", "!slices.Contains(r.Regions(), v.region)", "!slices.Contains(r.Regions(), v.region) && !PLANTED",
	}, "internal/kv/feed TestAFollowerStaysInItsRegion"}, {mutant{
		"feed-14-any-region", "a cursor of another region is accepted",
		"internal/kv/feed/view.go", "c.origin != v.origin(c.kind)", "c.origin != v.origin(c.kind) && !PLANTED",
	}, "internal/kv/feed TestAFollowerStaysInItsRegion"}, {mutant{
		"feed-14-dropped-region", "a dropped region's logs go on",
		"internal/storage/changelog/members.go", "h.Late || p.Absent", "h.Late || p.Absent && !PLANTED",
	}, "internal/storage TestLateLogBeginsAnewWhenTheChangeHasEnded"}, {mutant{
		"feed-15-expiry-unlogged", "an expiry makes no entry",
		"internal/storage/changelog/alarms.go", "s.Deleted || s.Expiry == 0 ||", "PLANTED || s.Deleted || s.Expiry == 0 ||",
	}, "internal/storage TestExpiryIsLoggedASecondLater"}, {mutant{
		"feed-15-no-walk", "keys from before a log get no alarms",
		"internal/storage/changelog/walk.go", "a.Walk.Pass == 0 ||", "PLANTED || a.Walk.Pass == 0 ||",
	}, "internal/storage TestEveryExpiryIsLoggedOnTime"}, {mutant{
		"feed-15-slow-clock", "a node with a slow clock spends the entry of an expiry on the value",
		"internal/kv/feed/page.go", "err == nil && showsExpired(", "err == nil && !PLANTED && showsExpired(",
	}, "internal/kv/feed TestANodeWithASlowClockReportsAnExpiry"}, {mutant{
		"feed-15-reaping-unlogged", "the reaping of an expired value makes no entry",
		"internal/storage/reap_remove.go",
		"return pruned || e.old.header.Life.Expiry == 0", "return PLANTED || pruned || e.old.header.Life.Expiry == 0",
	}, "internal/storage TestReapingOfAnExpiredValueIsLogged"}, {mutant{
		"feed-16-no-watch", "a scan leaves no watch",
		"internal/kv/feed/scan.go", "	if q.watch {", "	if q.watch && !PLANTED {",
	}, "internal/kv/feed TestAnEntryWakesAFollower"}, {mutant{
		"feed-17-damage-stops", "an unreadable only copy stops the feed",
		"internal/kv/feed/page.go", "ok && q.Damaged", "ok && q.Damaged && !PLANTED",
	}, "internal/kv/feed TestAnUnreadableOnlyCopyIsAnEvent"}, {mutant{
		"feed-18-stream-repeats", "a stream repeats states",
		"internal/kv/feed/repeats.go", "!known || last != state", "PLANTED || !known || last != state",
	}, "internal/kv/feed TestRepeatsAreDropped"}, {mutant{
		"feed-18-stream-remembers", "after a reset, a stream drops the states that it had sent before",
		"api/events.go", "\ta.forgetRepeats(&repeats)", "if !PLANTED {\na.forgetRepeats(&repeats)\n}",
	}, "api TestAStreamDropsRepeatsAndBeginsAnew"}, {mutant{
		"feed-18-client-repeats", "the Go client repeats states",
		"client/changes.go", "return state == last", "return state == last && !PLANTED",
	}, "client TestChangesDropsRepeatsAndStartsOver"}, {mutant{
		"feed-18-client-remembers", "after a reset, the Go client drops the states that it had yielded before",
		"client/changes.go", "p.Error()), lastStates{}", "p.Error()), map[bool]lastStates{true: f.states}[PLANTED]",
	}, "client TestChangesDropsRepeatsAndStartsOver"}, {mutant{
		"feed-19-no-pin", "a later entry replaces one that a catch-up needs",
		"internal/storage/changelog/scan.go", "	if q.Pin {", "	if q.Pin && !PLANTED {",
	}, "internal/storage TestAPinKeepsThePresentEntries"}, {mutant{
		"feed-19-unpinned-end", "a catch-up ends at a number that the member has not pinned",
		"internal/kv/feed/catchup.go", "&& page.Pinned:", "&& (page.Pinned || PLANTED):",
	}, "internal/kv/feed TestTheEndOfACatchUpNamesItsExceptions"}, {mutant{
		"feed-20-stale-end", "entries that were read ahead pass for the end of a log",
		"internal/kv/feed/slow.go", "page.Entries[first:], true, false", "page.Entries[first:], page.More || !PLANTED, false",
	}, "internal/kv/feed TestEntriesThatWereReadAheadMakeNoPageComplete"},
}

// feedMutants show that the followers in random schedules find what they judge.
var feedMutants = []mutant{
	{
		"feed-forgets-runs", "a start of a member ends all cursors",
		"internal/storage/changelog/head.go", "	if i < 0 {", "	if i < 0 || PLANTED && i < len(h.Runs)-1 {",
	}, {
		"feed-one-loss-ends", "one member that goes ends all cursors",
		"internal/storage/changelog/members.go", "	if epoch > s.Losses[0] {",
		"if PLANTED {\ns.Losses[1] = max(epoch, s.Losses[1])\n}\nif epoch > s.Losses[0] {",
	}, {
		"feed-skips-an-entry", "a full page skips the entry behind it",
		"internal/storage/changelog/scan.go", "		if r.more = looked ==",
		"if PLANTED && len(r.entries) == limit {\nr.at = e.number\n}\nif r.more = looked ==",
	},
}
