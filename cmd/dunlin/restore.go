package main

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/alecthomas/kong"

	"github.com/dunlindb/dunlin/internal/command/backup"
)

type restoreCmd struct {
	copyFlags        `embed:""`
	newestFlag       `embed:""`
	Into             string `placeholder:"NAME" help:"Another name for the one bucket."`
	Existing         string `enum:"refuse,keep,replace" default:"refuse" placeholder:"refuse|keep|replace" help:"If a bucket holds keys: write nothing, write only absent keys, or replace the keys of the backup."`
	AcceptProperties bool   `help:"Succeed although a bucket ends with other properties than the backup's."`
	Users            bool   `help:"Also make the users that do not exist, with their tokens."`
	Damaged          string `enum:"refuse,skip" default:"refuse" placeholder:"refuse|skip" help:"If the backup is damaged or cut: write nothing, or restore its whole parts."`
	Verify           bool   `help:"Read every written key back, not one in a hundred."`
	DryRun           bool   `help:"Change nothing, and show what would happen to each bucket."`
}

// Help is shown below the flags of restore.
func (restoreCmd) Help() string {
	return `The whole backup is checked before the first write; one from a pipe is copied to a temporary file for that. Empty
buckets get their properties first. The cluster may have any number of nodes.

Exit code 0 means that all keys and properties are restored, except for kept keys and what a note names. Otherwise the
command restores what it can, and names the rest. --existing keep continues it. No restore deletes keys that the backup lacks.`
}

// Validate refuses an empty name. An unset shell variable would otherwise choose all buckets, or the live one.
func (c *restoreCmd) Validate(call *kong.Context) error {
	for _, p := range call.Path {
		if f := p.Flag; f != nil && (f.Name == "into" && c.Into == "" || f.Name == "bucket" && len(c.Bucket) == 0) {
			return fmt.Errorf("--%s is empty; name a bucket, or leave the flag out", f.Name)
		}
	}
	return nil
}

// Run restores the backup.
func (c *restoreCmd) Run(ctx context.Context, s *streams) error {
	source, err := c.source(ctx, s, c.Newest)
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
		Buckets: c.Bucket, Prefix: c.Prefix, Into: c.Into, Existing: backup.Existing(c.Existing), AcceptProperties: c.AcceptProperties,
		Users: c.Users, SkipDamaged: c.Damaged == "skip", VerifyAll: c.Verify, DryRun: c.DryRun, Rate: int64(c.Rate),
		Observer: progress.observer(),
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
	c.summarize(s.out, res)
	problems := c.problems(res, err)
	if len(problems) == 0 {
		return nil
	}
	for _, p := range problems[:len(problems)-1] {
		fmt.Fprintln(s.err, "dunlin:", oneLine(p.Error()))
	}
	return problems[len(problems)-1]
}

// summarize prints the counts, and for a dry run a line for each bucket.
func (c *restoreCmd) summarize(out io.Writer, res backup.Restored) {
	buckets := 0
	for _, b := range res.Buckets {
		if b.Unfinished == nil || b.Keys > 0 {
			buckets++
		}
		if !c.DryRun || b.Unfinished != nil {
			continue
		}
		set := ""
		if len(b.Set) > 0 {
			set = "set " + backup.Describe(b.Set) + "; "
		}
		fmt.Fprintf(out, "bucket %s: %s%s\n", b.Name, set, foreseen(b.Counts))
	}
	if c.DryRun {
		fmt.Fprintf(out, "dry run, nothing was changed: %s, %s; %s\n", counted(buckets, "bucket"), counted(res.Users, "user"), foreseen(res.Counts))
		return
	}
	fmt.Fprintf(out, "%s restored in %s, %s of values, %s; %d kept, %d expired, %d failed, %d read back\n", counted(res.Keys, "key"),
		counted(buckets, "bucket"), humanBytes(res.Bytes), counted(res.Users, "user"), res.Kept, res.Expired, res.Failed, res.Checked)
}

func foreseen(n backup.Counts) string {
	return fmt.Sprintf("%s written, %d replaced, %d kept, %d expired, %d refused",
		counted(n.Keys-n.Replaced, "key"), n.Replaced, n.Kept, n.Expired, n.Failed)
}

// problems returns each reason why the cluster is not as the backup says. err has ended the restore.
func (c *restoreCmd) problems(res backup.Restored, err error) (problems []error) {
	again := "--existing keep"
	if c.Existing == "replace" {
		again = "the same command"
	}
	if len(res.Damages) > 0 {
		lost := ""
		if res.Lost > 0 {
			lost = " (at least " + counted(res.Lost, "key") + ")"
		}
		problems = append(problems, fmt.Errorf("the keys of the damaged parts are not restored%s; "+
			"an earlier backup with --existing keep may supply them", lost))
	}
	if err := res.Lacks.Err(); err != nil {
		problems = append(problems, fmt.Errorf("%w; another backup with --bucket and --existing keep may supply the missing keys", err))
	}
	if res.Failed > 0 {
		problems = append(problems, fmt.Errorf("%s failed; once the cause is gone, %s writes what is absent", counted(res.Failed, "key"), again))
	}
	for _, b := range res.Buckets {
		if b.Differs != nil {
			problems = append(problems, b.Differs)
		}
		if b.Unfinished != nil {
			problems = append(problems, fmt.Errorf("bucket %s is not restored: %w; after that, %s completes the restore", b.Name, b.Unfinished, again))
		}
	}
	switch {
	case err != nil && c.DryRun:
		problems = append(problems, plain(err))
	case errors.Is(err, backup.ErrRemoved) && c.Existing == "keep":
		problems = append(problems, fmt.Errorf("%w; restore another one with --existing keep", err))
	case errors.Is(err, backup.ErrRemoved):
		problems = append(problems, fmt.Errorf("%w; restore another one with --existing replace", err))
	case err != nil:
		problems = append(problems, fmt.Errorf("%w; %s continues the restore", plain(err), again))
	}
	return problems
}
