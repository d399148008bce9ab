package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/dunlindb/dunlin/internal/backup"
)

type restoreCmd struct {
	copyFlags `embed:""`
	Into      string `placeholder:"NAME" help:"Another name for the one bucket."`
	Existing  string `enum:"refuse,keep,replace" default:"refuse" placeholder:"refuse|keep|replace" help:"If a bucket holds keys: write nothing, write only absent keys, or replace the keys of the backup."`
	Users     bool   `help:"Also make the users that do not exist, with their tokens."`
	Damaged   string `enum:"refuse,skip" default:"refuse" placeholder:"refuse|skip" help:"If the backup is damaged or cut: write nothing, or restore its whole parts."`
	Verify    bool   `help:"Read every written key back, not one in a hundred."`
}

// Help is shown below the flags of restore.
func (restoreCmd) Help() string {
	return `The whole backup is checked before the first write; one from a pipe is copied to a temporary file for that. Empty
buckets get their properties first. The cluster may have any number of nodes.

--existing keep continues a restore that was interrupted. No restore deletes keys that the backup lacks.`
}

// Run restores the backup.
func (c *restoreCmd) Run(ctx context.Context, s *streams) error {
	source, err := c.source(ctx, s)
	if err != nil {
		return err
	}
	defer closeIfFile(source)
	cluster, _, err := c.spread(ctx, s)
	if err != nil {
		return err
	}
	defer cluster.Close()
	progress, failed := newKeyProgress(s), 0
	res, err := backup.Restore(ctx, cluster, source, backup.RestoreOptions{
		Buckets: c.Bucket, Prefix: c.Prefix, Into: c.Into, Existing: backup.Existing(c.Existing), Users: c.Users,
		SkipDamaged: c.Damaged == "skip", VerifyAll: c.Verify, Rate: int64(c.Rate), Observer: progress.observer(),
		Failed: func(bucket, key string, err error) {
			if failed++; failed <= maxReported {
				fmt.Fprintf(progress.notes, "%s: %s\n", listed(bucket+"/"+key), oneLine(err.Error()))
			}
		},
	})
	progress.end()
	if err != nil && ctx.Err() != nil {
		err = errors.New("interrupted")
	}
	if !res.Begun {
		return plain(aboutDamage(err))
	}
	for _, damage := range res.Damages {
		fmt.Fprintln(s.err, damage)
	}
	fmt.Fprintf(s.out, "%s restored in %s, %s of values, %s; %d kept, %d expired, %d failed, %d read back\n", counted(res.Keys, "key"),
		counted(res.Buckets, "bucket"), humanBytes(res.Bytes), counted(res.Users, "user"), res.Kept, res.Expired, res.Failed, res.Checked)
	again := "--existing keep"
	if c.Existing == "replace" {
		again = "the same command"
	}
	switch {
	case err != nil:
		return fmt.Errorf("%w; %s continues the restore", plain(err), again)
	case res.Failed > 0:
		return fmt.Errorf("%s failed; once the cause is gone, %s writes what is absent", counted(res.Failed, "key"), again)
	case len(res.Damages) > 0:
		return errors.New("the keys of the damaged parts are not restored; an earlier backup with --existing keep may supply them")
	}
	return nil
}
