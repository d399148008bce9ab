package buckets

import (
	"slices"
	"strings"

	"github.com/dunlindb/dunlin/internal/catalog/spread"
	"github.com/dunlindb/dunlin/internal/model/quorum"
	"github.com/dunlindb/dunlin/ring"
)

// This file keeps new properties away from the members, and the disks, of older programs. Regions is a feature of two values and not of a
// property, so the table of properties does not cover it.

func (p Properties) namesRegions() bool { return quorum.NamesRegions(p.R) || quorum.NamesRegions(p.W) }

// without returns the record with this property at its default.
func (x property) without(r record) record {
	x.assign(&r.Properties, &Properties{})
	return r
}

// extensions returns the properties that a disk holds apart, so that a node can go back to an older program.
func extensions() (all []spread.Extension[record]) {
	for _, x := range properties {
		if x.prefix != "" {
			all = append(all, spread.Extension[record]{Without: x.without, Stored: x.prefix})
		}
	}
	return all
}

// readableBy returns what a member's program can read of a record.
func (d Deps) readableBy(member ring.NodeID, r record) record {
	for _, x := range properties {
		if x.feature != "" && x.isSet(&r.Properties) && d.outdated(x.feature, member) {
			r = x.without(r)
		}
	}
	if r.namesRegions() && d.outdated(Regions, member) {
		r.R, r.W = quorum.WithoutRegions(r.R), quorum.WithoutRegions(r.W)
	}
	return r
}

// newest merges two records of a bucket. Of one version, a node may hold what its former program could read of it.
func newest(a, b record) record {
	switch newer := b.Version.Compare(a.Version); {
	case newer > 0:
		return b
	case newer == 0:
		for _, x := range properties {
			if x.feature != "" && !x.isSet(&a.Properties) {
				x.assign(&a.Properties, &b.Properties)
			}
		}
		if quorum.NamesRegions(b.R) {
			a.R = b.R
		}
		if quorum.NamesRegions(b.W) {
			a.W = b.W
		}
	}
	return a
}

// requireFeatures returns an *InvalidError if a patch, which turns before into after, sets something that a member cannot read.
func (d Deps) requireFeatures(c Patch, before, after Properties) (err error) {
	for _, x := range properties {
		if x.feature == "" || !x.isNamed(c) || !x.isSet(&after) || x.adjustable && x.isSet(&before) {
			continue
		}
		if err := d.require(x.feature, x.name); err != nil {
			return err
		}
	}
	if c.R != nil && quorum.NamesRegions(after.R) {
		err = d.require(Regions, "r")
	}
	if err == nil && c.W != nil && quorum.NamesRegions(after.W) {
		err = d.require(Regions, "w")
	}
	return err
}

func (d Deps) lacking(f Feature) []ring.NodeID {
	if d.Lacking == nil {
		return nil
	}
	return d.Lacking(f)
}

func (d Deps) outdated(f Feature, member ring.NodeID) bool {
	return d.Outdated != nil && slices.Contains(d.Outdated(f), member)
}

// require returns an *InvalidError that names the members which lack the feature that a property needs, if there are any.
func (d Deps) require(f Feature, property string) error {
	var names []string
	for _, id := range d.lacking(f) {
		names = append(names, d.Name(id))
	}
	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)
	what := "this property"
	if f == Regions {
		what = "regions"
	}
	reason := "every member must run a program that knows " + what + "; update or start " + strings.Join(names, ", ") + " first"
	return &InvalidError{property, reason}
}
