package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"text/tabwriter"
	"time"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/command/backup"
)

type bucketCmd struct {
	Ls   bucketLs   `cmd:"" help:"List the buckets with their properties."`
	Show bucketShow `cmd:"" help:"Print the properties of a bucket as JSON."`
	Set  bucketSet  `cmd:"" help:"Change properties of a bucket."`
	Rm   bucketRm   `cmd:"" help:"Delete all keys of a bucket, and then its properties."`
}

type bucketLs struct {
	nodes `embed:""`
	Usage bool `help:"Show the keys and the size of each bucket instead, the largest first."`
}

type bucketShow struct {
	nodes  `embed:""`
	Bucket string `arg:"" help:"Name of the bucket."`
}

type bucketSet struct {
	nodes      `embed:""`
	Bucket     string   `arg:"" help:"Name of the bucket."`
	Properties []string `arg:"" name:"name=value" help:"Such as conflict=lww ttl=24h, sloppy=false, max_size=20GiB, type=counter or consistency=strong. An empty value restores the default."`
}

type bucketRm struct {
	nodes          `embed:""`
	Bucket         string `arg:"" help:"Name of the bucket."`
	KeepProperties bool   `help:"Only delete the keys."`
	Yes            bool   `short:"y" help:"Do it without asking."`
}

// Run lists the buckets.
func (c *bucketLs) Run(ctx context.Context, s *streams) error {
	return c.with(ctx, func(ctx context.Context, cluster *client.Client) error {
		if c.Usage {
			return listUsage(ctx, s.out, cluster)
		}
		buckets, missing, err := cluster.BucketProperties(ctx)
		if err != nil {
			return err
		}
		tw := tabwriter.NewWriter(s.out, 0, 0, 2, ' ', 0)
		fmt.Fprintln(tw, "BUCKET\tPROPERTIES")
		for _, name := range slices.Sorted(maps.Keys(buckets)) {
			maps.DeleteFunc(buckets[name], func(property string, value any) bool { return property == "bucket" || value == nil })
			fmt.Fprintf(tw, "%s\t%s\n", name, backup.Describe(buckets[name]))
		}
		return cmp.Or(tw.Flush(), incompleteList(missing))
	})
}

// incompleteList returns the error for a list of buckets that these members have not contributed to, or nil if there are none.
func incompleteList(missing []string) error {
	if len(missing) == 0 {
		return nil
	}
	return fmt.Errorf("buckets may be missing, because %s did not answer; see dunlin status", strings.Join(missing, ", "))
}

// Run prints the properties.
func (c *bucketShow) Run(ctx context.Context, s *streams) error {
	return c.with(ctx, func(ctx context.Context, cluster *client.Client) error {
		return printProperties(ctx, s, cluster.Bucket(c.Bucket))
	})
}

func printProperties(ctx context.Context, s *streams, b *client.Bucket) error {
	p, err := b.Properties(ctx)
	if err != nil {
		return err
	}
	return json.NewEncoder(s.out).Encode(p)
}

// spreadWait is how long bucket set follows its change. That is enough for the members to notice a dead one.
var spreadWait = 20 * time.Second

// Run changes the properties and prints the result.
func (c *bucketSet) Run(ctx context.Context, s *streams) error {
	change := client.Properties{}
	for _, pair := range c.Properties {
		name, text, ok := strings.Cut(pair, "=")
		if !ok {
			return fmt.Errorf("%q is no property; write name=value, such as ttl=24h", pair)
		}
		var value any // a number, true or false, or nil for the default
		if text != "" && json.Unmarshal([]byte(text), &value) != nil {
			value = text
		}
		change[name] = value
	}
	return c.with(ctx, func(ctx context.Context, cluster *client.Client) error {
		everywhere, err := cluster.Bucket(c.Bucket).SetProperties(ctx, change)
		if err != nil {
			return err
		}
		if _, named := change["type"]; named && !everywhere {
			if everywhere, err = awaitType(ctx, cluster, c.Bucket, change); err != nil {
				return err
			}
		}
		if !everywhere {
			brief, cancel := context.WithTimeout(ctx, spreadWait)
			defer cancel()
			switch err := backup.SetProperties(brief, cluster, cluster.Bucket(c.Bucket), change); {
			case brief.Err() != nil: // a new n may copy data for hours
				fmt.Fprintln(s.err, "the change has not reached all nodes yet; dunlin status shows the progress of a new n or consistency")
			case err != nil:
				return fmt.Errorf("the change was accepted, but has not finished: %w; see dunlin status --watch", err)
			}
		}
		return printProperties(ctx, s, cluster.Bucket(c.Bucket))
	})
}

// awaitType repeats the type of a change until every member has confirmed it, for spreadWait at most. It reports whether the whole
// change is done then: a new n or consistency may still be under way.
func awaitType(ctx context.Context, cluster *client.Client, bucket string, change client.Properties) (done bool, err error) {
	for end := time.Now().Add(spreadWait); time.Now().Before(end); {
		everywhere, err := cluster.Bucket(bucket).SetProperties(ctx, client.Properties{"type": change["type"]})
		if everywhere || err != nil {
			_, n := change["n"]
			_, consistency := change["consistency"]
			return !n && !consistency, err
		}
		select {
		case <-ctx.Done():
			return false, ctx.Err()
		case <-time.After(time.Second / 2):
		}
	}
	return false, fmt.Errorf("the type of bucket %s is stored, but members that are down or cut off do not know it, and may take writes "+
		"of another type; dunlin status names them. Repeat this command when they are back, before clients write", bucket)
}

// Run counts the keys, asks, and drops the bucket.
func (c *bucketRm) Run(ctx context.Context, s *streams) error {
	var uncounted atomic.Bool // a request has failed, and has not said how many keys it deleted
	cluster, err := c.connect(ctx, client.Options{Tries: 10, OnRetry: func(error) { uncounted.Store(true) }})
	if err != nil {
		return err
	}
	defer cluster.Close()
	b := cluster.Bucket(c.Bucket)
	var total int64
	for _, err := range b.All(ctx, client.List{R: "quorum", Timeout: 30 * time.Second}) {
		if err != nil {
			return plain(err)
		}
		total++
	}
	fmt.Fprintf(s.out, "bucket %s has %s\n", c.Bucket, counted(total, "key"))
	if !c.Yes {
		if err := confirm(s); err != nil {
			return err
		}
	}
	var done atomic.Int64
	notes, end := showProgress(s.err, func() position {
		return position{done.Load(), total, fmt.Sprintf("%d of %d keys", done.Load(), total)}
	})
	var left keysLeft
	deleted, err := deleteAwaitingRoom(ctx, notes, func(before int64) (int64, error) {
		n, err := b.Drop(ctx, client.Drop{
			KeepProperties: c.KeepProperties, Progress: func(n int64) { done.Store(before + n) }, Incomplete: left.record,
		})
		if err != nil {
			uncounted.Store(true)
		}
		return n, err
	})
	if end(); err == nil && uncounted.Load() {
		deleted = max(deleted, total)
	}
	fmt.Fprintf(s.out, "%s deleted\n", counted(deleted, "key"))
	left.warn(s.err)
	switch p, refused := errors.AsType[*client.Problem](err); {
	case refused && p.Status == 405:
		return errors.New("this node cannot drop a bucket; update it, or give the --url of a newer node")
	case refused && p.Status < 500:
		return err
	case err != nil:
		return fmt.Errorf("%w; the same command deletes the rest", plain(err))
	}
	return nil
}
