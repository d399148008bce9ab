package sim

// regionMutants are the bugs that schedules with regions must find. Their names begin with "region-".
var regionMutants = []mutant{
	{
		"region-counts-far", "far primaries count for a local write",
		"internal/model/quorum/write.go", "		if q.Goal != (Goal{}) {", "		if w == Local && PLANTED {\n			q.Among = FirstSlots(len(all))\n		}\n		if q.Goal != (Goal{}) {",
	}, {
		"region-each-is-local", "w=each waits for one region",
		"internal/model/quorum/origin.go", `case level == Each || o.region == "":`, `case level == Each && !PLANTED || o.region == "":`,
	}, {
		"region-reads-far", "a local read asks far primaries when near ones fail",
		"internal/model/quorum/read.go", "Count(pr, len(q.Primaries))\n", "Count(pr, len(q.Primaries))\n	if PLANTED {\n		q.Region, q.Primaries = \"\", rg.Primaries(p)\n	}\n",
	}, {
		"region-drop-unfilled", "nobody takes over what only a dropped region holds",
		"ring/region.go", "	return slices.ContainsFunc(older.regions, func(", "	return !PLANTED && slices.ContainsFunc(older.regions, func(",
	},
}

// regionRules are the bugs about regions that a test finds.
var regionRules = proofs{
	{mutant{
		"region-moved-at-start", "a member starts under another region",
		"internal/cluster/regions.go", "m.Region == c.cfg.region() {", "m.Region == c.cfg.region() || PLANTED {",
	}, "internal/cluster TestAWrongRegionChangesNothing"}, {mutant{
		"region-moved-by-update", "a change gives a member another region",
		"ring/change.go", "if m.RegionName() != old.RegionName() {", "if m.RegionName() != old.RegionName() && !PLANTED {",
	}, "ring TestChangesOfRegionsThatAreRefused"}, {mutant{
		"region-narrowed-in-total", "a partition is narrowed only if all regions together have fewer primaries",
		"ring/region.go", "< len(older.PrimariesIn(p, region))", "< len(older.PrimariesIn(p, region)) && (!PLANTED || r.NOf(p) < older.NOf(p))",
	}, "ring TestARegionThatShrinksNarrowsAPartition"}, {mutant{
		"region-of-coordinator", "a forwarded write has the region of its coordinator",
		"coordinator/serve.go", "	m.req.asker = from\n", "	if !PLANTED {\n		m.req.asker = from\n	}\n",
	}, "internal/proof/sim TestARegionWithoutCopiesNeedsAMajorityOfAll"}, {mutant{
		"region-far-stand-in", "a fallback stands in for a primary of another region",
		"coordinator/putshell.go", "return regionOf(e, id) == region &&", "return (regionOf(e, id) == region || PLANTED) &&",
	}, "internal/proof/sim TestARegionThatIsAwayGetsNoHints"}, {mutant{
		"region-believes-gossip", "a node believes far rumours about its neighbours",
		"internal/peer/detector.go", "|| d.near(id))", "|| d.near(id) && !PLANTED)",
	}, "internal/peer TestGossipDoesNotDecideAboutANearNode"}, {mutant{
		"region-lag-of-best", "the lag is that of the far primary that is least behind",
		"antientropy/lag.go", "peer.IsZero() || at.Before(oldest)", "peer.IsZero() || at.Before(oldest) != PLANTED",
	}, "internal/proof/sim TestTheLagIsTrue"},
}
