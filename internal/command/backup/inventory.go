package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Listed is a backup on a Shelf. Only its beginning and its end were read.
type Listed struct {
	Shelved
	Catalogue       // zero if the backup is unfinished or unreadable
	Err       error // why it is unreadable
}

// List returns all backups of a shelf, sorted by name. That puts the dated ones in the order in which they were made.
func List(ctx context.Context, shelf Shelf) (all []Listed, err error) {
	shelved, err := shelf.List(ctx)
	if err != nil {
		return nil, err
	}
	for _, b := range shelved {
		l := Listed{Shelved: b}
		if b.Finished {
			var h *head
			if h, l.Err = checkEnds(ctx, shelf, b.Name); l.Err == nil {
				l.Catalogue = h.Catalogue
			}
		}
		all = append(all, l)
	}
	return all, ctx.Err()
}

// Newest returns the place of the newest complete dated backup, or of a partial one if all have the same selection.
// It refuses to choose between clusters: the newer one may have been founded empty after the other was lost.
// note receives the backups that Newest passes over: incomplete ones, and unreadable ones that are older than its choice.
func Newest(ctx context.Context, shelf Shelf, note func(string)) (string, error) {
	all, err := listDated(ctx, shelf)
	if err != nil {
		return "", err
	}
	if !slices.ContainsFunc(all, func(d dated) bool { return d.Finished }) {
		return "", errors.New("there is no finished backup that --keep has made; dunlin backup list shows all others")
	}
	var heads []*head    // the newest of each series
	var unreadable error // of the newest such backup
	newer := 0           // heads that are newer than that backup
	settled := map[string]bool{}
	for _, d := range all {
		if !d.Finished || settled[d.series] {
			continue
		}
		h, err := checkEnds(ctx, shelf, d.Name)
		if err == nil {
			err = h.Shortfall.Err()
		}
		settled[d.series] = !d.incomplete && !errors.Is(err, ErrIncomplete)
		if err == nil {
			heads = append(heads, h)
			continue
		}
		if settled[d.series] && unreadable == nil {
			newer, unreadable = len(heads), fmt.Errorf("%s: %v; choose a backup from dunlin backup list", shelf.Place(d.Name), err)
			if newer == 0 {
				return "", unreadable
			}
		}
		note(fmt.Sprintf("passing over %s: %v", shelf.Place(d.Name), err))
	}
	i, err := chooseNewest(heads)
	switch {
	case err != nil:
		return "", err
	case unreadable != nil && i >= newer:
		return "", unreadable
	}
	return heads[i].place, ctx.Err()
}

// chooseNewest returns an index of heads, which has the newest first.
func chooseNewest(heads []*head) (int, error) {
	if len(heads) == 0 {
		return 0, errors.New("there is no complete backup; choose a partial one from dunlin backup list")
	}
	oneCluster := !slices.ContainsFunc(heads, func(h *head) bool { return h.Cluster != heads[0].Cluster })
	complete := slices.IndexFunc(heads, func(h *head) bool { return h.Partial() == "" })
	if oneCluster && (complete >= 0 || len(heads) == 1) {
		return max(complete, 0), nil
	}
	var places []string
	for _, h := range heads {
		hasComplete := slices.ContainsFunc(heads, func(g *head) bool { return g.Cluster == h.Cluster && g.Partial() == "" })
		if h.Partial() == "" || !hasComplete {
			places = append(places, h.place)
		}
	}
	return 0, fmt.Errorf("the backups are of different clusters or selections, as dunlin backup list shows; choose one of the newest: %s",
		strings.Join(places, ", "))
}
