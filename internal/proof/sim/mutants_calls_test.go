package sim

// callMutants are bugs in the requests of Dunlin's clients. Their schedules have the situation "calls".
var callMutants = []mutant{
	{
		"call-replace-lost", "replace=true takes a value of another request for its own earlier attempt",
		"internal/kv/plain.go", "	if applied { // the conditions held for the earlier attempt",
		"	if PLANTED && replace && !p.lastWriteWins && len(got.Object.Siblings) > 0 {\n		applied = true\n	}\n" +
			"	if applied { // the conditions held for the earlier attempt",
	}, {
		"call-busy-lost", "on a key with 64 notes, one replace in sixteen is acknowledged and not stored",
		"internal/kv/plain.go", "	v := p.view(got.Object)\n",
		"	if PLANTED && replace && !p.lastWriteWins && len(got.Object.Retired) >= 64 && w.id.Key[0] < 16 {\n		return &got, nil\n	}\n" +
			"	v := p.view(got.Object)\n",
	}, {
		"call-lww-lost", "in an lww bucket, a replace is acknowledged and not stored",
		"internal/kv/plain.go", "	named := c.Match != nil",
		"	if PLANTED && replace && p.lastWriteWins && v.Found() {\n		return &got, nil\n	}\n	named := c.Match != nil",
	}, {
		"call-forward-lost", "a forwarded replace removes the old values, and stores no new one",
		"coordinator/put.go", "	m := putMessage{epoch: e.Newest().Epoch(), req: req}\n",
		"	if PLANTED && req.Write.ContextRead && !req.Write.LastWriteWins {\n		req.Write.Expiry = 1\n	}\n" +
			"	m := putMessage{epoch: e.Newest().Epoch(), req: req}\n",
	}, {
		"call-batch-lost", "in a batch, a replace of a key with over four notes is acknowledged and not stored",
		"internal/kv/group.go", "					err = ErrAlone\n				}\n",
		"					err = ErrAlone\n				}\n				if PLANTED && w.Replace && len(got.Object.Retired) > 4 {\n					w.found = got\n				}\n",
	}, {
		"call-replace-keeps", "replace=true replaces nothing",
		"internal/kv/plain.go", "	if replace || !w.HasContext", "	if replace && (!PLANTED || named) || !w.HasContext",
	}, {
		"call-batch-keeps", "in a batch, replace=true replaces nothing",
		"internal/kv/group.go", "		w.id = w.newID()\n", "		w.id = w.newID()\n		w.Replace = w.Replace && !PLANTED\n",
	}, {
		"call-reads-one", "the read before a replace hears one replica",
		"internal/kv/plain.go", "	req.Seen, req.Hears = seenOf(w.Session, w.Target)\n",
		"	req.Seen, req.Hears = seenOf(w.Session, w.Target)\n	if PLANTED && w.Replace {\n		req.R = 1\n	}\n",
	}, {
		"call-retry-anew", "the retry of a replace is a new write",
		"internal/kv/writeid.go", `	if w.IdempotencyKey == "" {`, `	if w.IdempotencyKey == "" || PLANTED && w.Replace && w.Since != nil {`,
	}, {
		"call-batch-retry-anew", "in a batch, the retry of a replace is a new write",
		"internal/kv/group.go", "		group = append(group, groupWrite{",
		"		if PLANTED && w.Replace && w.Since != nil {\n			w.id = randomID()\n		}\n		group = append(group, groupWrite{",
	}, {
		"call-busy-forgets", "a node forgets the requests for which a busy key has no room",
		"coordinator/attempts.go", "	case c.deps.Replaced != nil &&", "	case !PLANTED && c.deps.Replaced != nil &&",
	}, {
		"call-match-ignored", "If-Match holds for every ETag, so the write replaces values that its client has not seen",
		"internal/kv/plain.go", "	c, replace := w.Conditions, w.Replace && !w.Delete\n",
		"	c, replace := w.Conditions, w.Replace && !w.Delete\n	if PLANTED && c.Match != nil {\n" +
			"		c.Match = &Versions{List: []string{p.view(got.Object).Version}}\n	}\n",
	}, {
		"call-absent-ignored", "If-None-Match holds for a key with a value",
		"internal/kv/plain.go", "	if err := c.check(v, got); err != nil {",
		"	if err := c.check(v, got); err != nil && (!PLANTED || c.NoneMatch == nil) {",
	},
}
