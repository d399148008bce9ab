package backup

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/command/stuck"
)

// SetProperties sets properties, and waits until all live nodes use them. A node that did not would store values of another kind.
func SetProperties(ctx context.Context, c *client.Client, b *client.Bucket, p client.Properties) error {
	if len(p) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	var waiting stuck.Detector
	for changing := false; ; {
		everywhere, err := b.SetProperties(ctx, p)
		if err == nil && (p["n"] != nil || p["consistency"] != nil) { // changes of the layout are made one at a time
			t, unknown := c.Transfers(ctx)
			changing = unknown == nil && t.Changing
			err = waiting.Change(ctx, c, t)
		}
		if err != nil || everywhere && !changing {
			return err
		}
		// The type is stored now, and each repeat sends it along. A request that names it would also wait for members that are down.
		p = maps.Clone(p)
		delete(p, "type")
		if err := sleep(ctx, 200*time.Millisecond); err != nil {
			return fmt.Errorf("not all nodes have confirmed it; dunlin status shows them: %w", err)
		}
	}
}

// Describe returns properties as name=value, sorted by name.
func Describe(p client.Properties) string {
	var words []string
	for _, name := range slices.Sorted(maps.Keys(p)) {
		words = append(words, fmt.Sprintf("%s=%v", name, p[name]))
	}
	return strings.Join(words, " ")
}
