package health

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/ring"
)

const (
	askEvery  = 5 * time.Second
	askSoon   = time.Second     // while something is amiss
	callLimit = 2 * time.Second // it also bounds the blur of a reading
)

// phase is a time in which the answers of members keep their meaning.
type phase struct {
	jumps   uint64
	started bool
}

// member is what is known of another member. Monitor.mu guards it.
type member struct {
	name   string
	asking bool
	due    bool // a call is to begin
	tried  *phase
	failed bool // the last call
	older  bool // its program makes no reports

	reading *reading // taken in the phase tried; nil: none
	disk    Sickness
	accused []ring.NodeID
	reports uint64 // how many it has sent of its own accord
	logged  Sickness
}

// hearing sums up the members that count at one moment.
type hearing struct {
	alone    bool
	voters   int
	readings []reading
	complete bool // each live member has answered in this phase, or failed to
	failed   bool
	older    bool          // a live member makes no reports
	accused  []ring.NodeID // once for each accusation
	disks    []memberDisk  // this node's, too
	news     []memberDisk  // of disks that have become sick or well
}

type memberDisk struct {
	id       ring.NodeID
	region   string
	sickness Sickness
}

// Kick makes the monitor ask a member at once, such as one that has come back. With the zero id, it only looks for new members.
func (m *Monitor) Kick(id ring.NodeID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if p := m.members[id]; p != nil {
		p.due = true
		if p.reading == nil {
			p.tried = nil
		}
	}
	signal(m.wake)
}

// Serve is the handler of Endpoint.
func (m *Monitor) Serve(_ context.Context, from ring.NodeID, body []byte) ([]byte, error) {
	theirs, err := decodeReport(body)
	if err != nil {
		return nil, err
	}
	own := m.report()
	m.mu.Lock()
	defer m.mu.Unlock()
	if p := m.members[from]; p != nil {
		p.reports++
		if p.take(theirs) {
			signal(m.wake)
		}
		// The report shows that a clock has moved, but not by how much, because its way may have been long.
		ahead := time.UnixMilli(int64(theirs.machine)).Sub(time.UnixMilli(int64(own.machine)))
		if p.reading != nil && (ahead-p.reading.machine).Abs() > Tolerance+p.reading.blur {
			p.due = true
			signal(m.wake)
		}
	}
	return own.encode(), nil
}

// take records what a report says beside the clock, and reports whether that is news.
func (p *member) take(r report) bool {
	disk, accused := r.sickness(), splitIDs(r.accused)
	news := disk != p.disk || !slices.Equal(accused, p.accused)
	p.disk, p.accused = disk, accused
	return news
}

func (m *Monitor) report() report {
	machine, clock := m.deps.Clock.read()
	return report{
		machine: millis(machine), used: millis(machine.Add(clock.correction)), standing: clock.standing,
		disk: string(m.Verdict().Disk.Sickness), accused: joinIDs(*m.accused.Load()),
	}
}

// hear brings the table of members up to date with the layout, and sums it up.
func (m *Monitor) hear(now phase) (h hearing) {
	e := m.deps.Epochs()
	if e == nil {
		return h
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.members, func(id ring.NodeID, _ *member) bool { return e.RegionOf(id) == "" || e.Removed(id) })
	h.voters, h.complete = 1, now.started
	h.disks = []memberDisk{{m.deps.Self, e.RegionOf(m.deps.Self), m.disk.sickness}}
	for _, x := range e.Members() {
		if x.ID == m.deps.Self || e.Removed(x.ID) {
			continue
		}
		p := m.members[x.ID]
		if p == nil {
			p = &member{name: x.Name, due: true}
			m.members[x.ID] = p
		}
		if now.started && !m.deps.Alive(x.ID) {
			p.reading, p.tried, p.accused, p.disk, p.logged = nil, nil, nil, "", ""
			continue
		}
		h.add(p, memberDisk{x.ID, e.RegionOf(x.ID), p.disk}, now)
	}
	h.alone = len(m.members) == 0
	return h
}

func (h *hearing) add(p *member, disk memberDisk, now phase) {
	if !p.older {
		h.voters++
	}
	if p.reading != nil && p.tried.jumps == now.jumps {
		h.readings = append(h.readings, *p.reading)
	}
	h.complete = h.complete && p.tried != nil && *p.tried == now
	h.failed = h.failed || p.failed && !p.older
	h.disks, h.accused, h.older = append(h.disks, disk), append(h.accused, p.accused...), h.older || p.older
	if p.logged != p.disk {
		p.logged, h.news = p.disk, append(h.news, disk)
	}
}

// avoided lists the sick disks of each region in which at least as many disks are sound. Where most disks are slow, none is better.
func (h *hearing) avoided() (ids []ring.NodeID) {
	for _, d := range h.disks {
		if d.sickness == "" {
			continue
		}
		sound := 0 // less the sick ones
		for _, other := range h.disks {
			switch {
			case other.region != d.region:
			case other.sickness == "":
				sound++
			default:
				sound--
			}
		}
		if sound >= 0 {
			ids = append(ids, d.id)
		}
	}
	slices.SortFunc(ids, ring.NodeID.Compare)
	return ids
}

// ask begins the calls that are due, or calls to all members.
func (m *Monitor) ask(now phase, all bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for id, p := range m.members {
		if p.due = p.due || all; !p.due || p.asking || now.started && !m.deps.Alive(id) {
			continue
		}
		p.due, p.asking = false, true
		reports := p.reports
		m.work.Go(func() { m.call(id, p, now.started, reports) })
	}
}

// call exchanges reports with a member, which had sent so many of its own before.
func (m *Monitor) call(id ring.NodeID, p *member, started bool, reports uint64) {
	ctx, cancel := context.WithTimeout(m.life, callLimit)
	defer cancel()
	began := time.Now()
	sent, clock := m.deps.Clock.read()
	body, err := m.deps.Call(ctx, id, Endpoint, m.report().encode())
	roundTrip := time.Since(began)
	var theirs report
	if err == nil {
		theirs, err = decodeReport(body)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	p.asking, p.tried, p.reading = false, &phase{clock.jumps, started}, nil
	p.failed, p.older = err != nil, peer.Older(err) || p.older && err != nil
	if err == nil {
		p.reading = theirs.reading(p.name, sent, roundTrip)
	}
	if (err == nil || p.older) && p.reports == reports { // a report that came meanwhile may be the newer one
		p.take(theirs)
	}
	signal(m.wake)
}
