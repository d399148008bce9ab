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
func Newest(ctx context.Context, shelf Shelf) (string, error) {
	all, err := listDated(ctx, shelf)
	if err != nil {
		return "", err
	}
	var heads []*head
	for _, d := range newestOfEachSeries(all) {
		h, err := checkEnds(ctx, shelf, d.Name)
		if err != nil {
			return "", fmt.Errorf("%s: %v; choose a backup from dunlin backup list", shelf.Place(d.Name), err)
		}
		heads = append(heads, h)
	}
	if len(heads) == 0 {
		return "", errors.New("there is no finished backup that --keep has made; dunlin backup list shows all others")
	}
	oneCluster := !slices.ContainsFunc(heads, func(h *head) bool { return h.Cluster != heads[0].Cluster })
	complete := slices.IndexFunc(heads, func(h *head) bool { return h.Partial() == "" })
	if oneCluster && (complete >= 0 || len(heads) == 1) {
		return heads[max(complete, 0)].place, nil
	}
	var places []string
	for _, h := range heads {
		hasComplete := slices.ContainsFunc(heads, func(g *head) bool { return g.Cluster == h.Cluster && g.Partial() == "" })
		if h.Partial() == "" || !hasComplete {
			places = append(places, h.place)
		}
	}
	return "", fmt.Errorf("the backups are of different clusters or selections, as dunlin backup list shows; choose one of the newest: %s",
		strings.Join(places, ", "))
}
