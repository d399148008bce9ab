package selfheal

import (
	"context"
	"errors"
	"fmt"

	"github.com/dunlindb/dunlin/ring"
)

// CheckDisk refuses a new node whose disk clearly cannot take its share of the next layout. A spare that a healing has passed over
// asks to join next. That join would never end, and would hold up all later healings.
func (k *Keeper) CheckDisk(ctx context.Context, node ring.Member, next ring.Layout) error {
	then, err := ring.New(next, next.N)
	if err != nil {
		return err
	}
	found := k.Survey(ctx)
	said, answered := found.Waiting[node.ID]
	switch {
	case !answered:
		return errors.New("the new node has not reported its room yet")
	case said.Healing != nil && said.Healing.BadDisk:
		return errors.New("the disk of the new node is sick or full: mend the disk, or stop the node")
	}
	for _, short := range found.Shortages(then) {
		// Need has a margin. A node that is as large as the others must be able to relieve a full cluster.
		if short.Name == node.Name && short.Room < short.Need*2/3 {
			return fmt.Errorf("%s: enlarge the disk, or stop the node", short)
		}
	}
	return nil
}
