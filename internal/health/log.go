package health

// logChange logs the begin and the end of a sickness, and nothing in between.
func (m *Monitor) logChange(before, now Finding) {
	if before.Sickness == now.Sickness {
		return
	}
	log := m.deps.Log.With("op", "health")
	switch now.Sickness {
	case "":
		log.Info("this node has recovered", "from", before.Sickness)
		m.deps.Recovered(before.Sickness)
	case DiskStalled:
		log.Warn("the disk is stalled, so this node stores writes late or never; check the disk")
	case DiskFailing:
		log.Error("the disk is failing, so this node stores no writes; check the disk", "err", m.disk.cause)
	case ClockContradicted:
		log.Warn("the clock of this machine is wrong, so the node uses the cluster's time; correct the clock", "err", now.Text)
	case ClockDisputed:
		log.Warn("the clocks of this node and of a member differ, and no majority decides, so values may expire early; "+
			"correct the clock that is wrong", "err", now.Text)
	}
}

// logMembers logs the disks of other members, because their own logs may be on those disks.
func (m *Monitor) logMembers(news []memberDisk) {
	for _, d := range news {
		switch d.sickness {
		case "":
			m.deps.Log.Info("the disk of a member has recovered", "op", "health", "peer", d.id)
		case DiskStalled:
			m.deps.Log.Warn("the disk of a member is stalled, so that member stores writes late or never; check its disk",
				"op", "health", "peer", d.id)
		default:
			m.deps.Log.Warn("the disk of a member is failing, so that member stores no writes; check its disk", "op", "health", "peer", d.id)
		}
	}
}
