package client

import (
	"context"
	"fmt"
	"net/http"
	"time"
)

const configurePause = 200 * time.Millisecond

// Configure sets properties of the bucket, waits until the nodes serve them, and returns all of the bucket's properties. A program
// may call it at each start. A new type or consistency needs every member to be up.
//
// If ctx has no deadline, Configure gives up after 30 s. The change may then still take effect.
func (b *Bucket) Configure(ctx context.Context, p Properties) (Properties, error) {
	if _, bounded := ctx.Deadline(); !bounded {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, defaultDeadline)
		defer cancel()
	}
	for {
		a, err := b.putProperties(ctx, p)
		if err != nil {
			return nil, err
		}
		if a.status == http.StatusOK {
			return b.decodeProperties(a)
		}
		if err := sleep(ctx, configurePause); err != nil {
			return nil, fmt.Errorf("client: not all nodes serve the properties of %s yet: %w", b.name, err)
		}
	}
}
