package backup

import (
	"context"
	"fmt"

	"github.com/dunlindb/dunlin/client"
)

// majorityOf returns the region of the nodes that c asks, and the r or w that means a majority there. If the cluster has a single
// region, these are "" and quorum, which older programs know, too.
func majorityOf(ctx context.Context, c *client.Client) (region, word string, err error) {
	region, err = c.Region(ctx)
	switch code := status(err); {
	case region != "":
		return region, "local", nil
	case err == nil, code >= 400 && code < 500: // a proxy may show keys alone
		return "", "quorum", nil
	}
	return "", "", fmt.Errorf("asking for the cluster's regions: %w", err)
}

// regions returns the number of regions, or 1 if the backup hears all replicas anyway.
func (s *saver) regions(ctx context.Context) (int, error) {
	if s.region == "" {
		return 1, nil
	}
	members, err := s.client.Members(ctx)
	if err != nil {
		return 0, fmt.Errorf("asking for the cluster's regions: %w", err)
	}
	names := map[string]bool{}
	for _, m := range members {
		names[m.Region] = true
	}
	return len(names), nil
}
