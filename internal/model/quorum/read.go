package quorum

import "github.com/dunlindb/dunlin/ring"

// Read says which primaries of one ring a read asks, and how many it must hear.
type Read struct {
	Region    string // of these primaries; "": they are all
	Primaries []ring.NodeID
	R, PR     int
}

// Read returns the quorum of a read. The read stays in the origin's region if r is Local and pr chooses no other primaries, or
// if that region's majority is all that the read asks for.
func (o Origin) Read(rg *ring.Ring, p, r, pr int) Read {
	r, pr = o.resolve(r, rg, p), o.resolve(pr, rg, p)
	localR := r == Local && pr != Each
	withinLocalPR := pr == Local && r >= 0 && r <= Count(Local, len(rg.PrimariesIn(p, o.region)))
	if localR || withinLocalPR {
		return o.NearRead(rg, p, r, pr)
	}
	return Read{"", rg.Primaries(p), o.ofAll(r, rg, p), o.ofAll(pr, rg, p)}
}

// NearRead returns the quorum of a read among the primaries that Local counts.
func (o Origin) NearRead(rg *ring.Ring, p, r, pr int) Read {
	q := Read{Primaries: rg.Primaries(p)}
	if o.resolve(Local, rg, p) == Local {
		q.Region, q.Primaries = o.region, rg.PrimariesIn(p, o.region)
	}
	q.R, q.PR = Count(r, len(q.Primaries)), Count(pr, len(q.Primaries))
	return q
}

// ofAll returns how many of all primaries a read must hear for a resolved level. For Local and Each that is so many that they
// include the regional majorities, whichever primaries answer.
func (o Origin) ofAll(level int, r *ring.Ring, p int) int {
	n := r.NOf(p)
	if !byRegion(level) {
		return Count(level, n)
	}
	spare := n
	for _, region := range r.Regions() {
		if size := len(r.PrimariesIn(p, region)); o.countsIn(region, level) {
			spare = min(spare, size-Count(Majority, size))
		}
	}
	return n - spare
}

// Listing returns the quorum of a listing for partition p. atLeast is what a session asks for, and counts all regions.
func (o Origin) Listing(rg *ring.Ring, p, r, pr, atLeast int) Read {
	q := o.Read(rg, p, r, pr)
	q.R = max(q.R, q.PR)
	least := min(atLeast, rg.NOf(p))
	if least > q.R && q.Region != "" {
		q = Read{Primaries: rg.Primaries(p), R: o.ofAll(Local, rg, p)}
	}
	q.R = max(q.R, least)
	return q
}

// Of returns the primaries that a quorum of the same region has for another partition.
func (q Read) Of(r *ring.Ring, p int) []ring.NodeID {
	if q.Region == "" {
		return r.Primaries(p)
	}
	return r.PrimariesIn(p, q.Region)
}
