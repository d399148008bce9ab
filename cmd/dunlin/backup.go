package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/backup"
	"github.com/dunlindb/dunlin/internal/config"
)

type backupCmd struct {
	Save   backupSave   `cmd:"" default:"withargs" help:"Make a backup. The word save may be left out."`
	Verify backupVerify `cmd:"" help:"Check all checksums of a backup, and show what it holds. Needs no cluster."`
}

// Help is shown above the commands of backup.
func (backupCmd) Help() string {
	return "dunlin backup FILE makes a backup. dunlin backup save --help lists its flags."
}

// placeFlags say where a backup is.
type placeFlags struct {
	Place      string `arg:"" help:"A file, s3://BUCKET/PATH, or - for a pipe."`
	S3Endpoint string `name:"s3-endpoint" env:"DUNLIN_S3_ENDPOINT" placeholder:"URL" help:"An S3-compatible store. Default: AWS. Keys come from AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or ~/.aws/credentials."`
	S3IAM      bool   `name:"s3-iam" help:"Without keys, use the IAM role of this machine."`
}

// copyFlags are those of both backup and restore.
type copyFlags struct {
	nodes      `embed:""`
	placeFlags `embed:""`
	Bucket     []string    `placeholder:"NAMES" help:"Only these buckets, separated by commas."`
	Prefix     string      `placeholder:"TEXT" help:"Only keys that start so."`
	Rate       config.Size `placeholder:"SIZE" help:"Most bytes of values a second, such as 10MiB. Default: no limit."`
}

type backupSave struct {
	copyFlags `embed:""`
	R         string `name:"r" placeholder:"1..N|one|local|quorum|all" help:"Replicas to hear for each key. Default: quorum, or local with several regions."`
	Restart   bool   `help:"Discard an unfinished backup instead of continuing it."`
}

type backupVerify struct {
	placeFlags `embed:""`
}

// Help is shown below the flags of backup.
func (backupSave) Help() string {
	return `A backup holds values with their siblings, content types and expiry, the properties of the buckets and, without
--bucket, the users. It has every write that a quorum had acknowledged before it began, unless that was replaced since.
Writes during the backup may or may not be in it. With several regions, it reads only the region of the nodes that it
asks, and may lack the latest writes of other regions; --r all includes them.

The same command continues an interrupted backup, except in a pipe. A file gets its name after it was read again.`
}

func (p placeFlags) s3() backup.S3Options {
	return backup.S3Options{Endpoint: p.S3Endpoint, IAM: p.S3IAM}
}

// source opens a backup for reading. The caller closes it with closeIfFile.
func (p placeFlags) source(ctx context.Context, s *streams) (backup.Source, error) {
	switch {
	case strings.HasPrefix(p.Place, "s3://"):
		return backup.OpenS3(ctx, p.Place, p.s3())
	case p.Place == "-":
		return backup.Spool(s.in)
	}
	return backup.OpenFile(p.Place)
}

// target opens a backup for writing. The caller closes it with closeIfFile.
func (p placeFlags) target(ctx context.Context, s *streams) (backup.Target, error) {
	switch _, terminal := columns(s.out); {
	case strings.HasPrefix(p.Place, "s3://"):
		return backup.CreateS3(ctx, p.Place, p.s3())
	case p.Place != "-":
		return backup.CreateFile(p.Place)
	case terminal:
		return nil, errors.New("stdout is a terminal; name a file, or use a pipe")
	}
	return backup.Stream{Writer: s.out}, nil
}

func closeIfFile(place any) {
	if f, ok := place.(*backup.File); ok {
		_ = f.Close() // a finished backup is synced already
	}
}

// spread connects to the cluster. Each request is repeated for about half a minute, which outlasts the restart of a node.
func (c *copyFlags) spread(ctx context.Context, s *streams) (*client.Client, string, error) {
	slices.Sort(c.Bucket)
	sp := spreader{nodes: c.nodes, notes: s.err, connections: 32, giveUp: 30 * time.Second, options: client.Options{UserAgent: "dunlin-backup", Tries: 25}}
	if len(c.Bucket) > 0 {
		sp.bucket = c.Bucket[0]
	}
	return sp.connect(ctx)
}

// keyProgress shows the progress of a backup or a restore.
type keyProgress struct {
	notes       io.Writer
	end         func()
	keys, bytes atomic.Int64
}

func newKeyProgress(s *streams) *keyProgress { return &keyProgress{notes: s.err, end: func() {}} }

func (p *keyProgress) observer() backup.Observer {
	return backup.Observer{
		Begin: func(total int64) {
			p.notes, p.end = showProgress(p.notes, func() position {
				keys := p.keys.Load()
				return position{keys, total, fmt.Sprintf("%d of %d keys, %s", keys, total, humanBytes(p.bytes.Load()))}
			})
		},
		Progress: func(done backup.Totals) {
			p.keys.Store(done.Keys)
			p.bytes.Store(done.Bytes)
		},
		Note: func(text string) { fmt.Fprintln(p.notes, "note: "+oneLine(text)) },
	}
}

// Run makes the backup.
func (c *backupSave) Run(ctx context.Context, s *streams) error {
	target, err := c.target(ctx, s)
	if err != nil {
		return err
	}
	defer closeIfFile(target)
	cluster, id, err := c.spread(ctx, s)
	if err != nil {
		return err
	}
	defer cluster.Close()
	progress := newKeyProgress(s)
	info, err := backup.Save(ctx, cluster, target, backup.SaveOptions{
		Cluster: id, Buckets: c.Bucket, Prefix: c.Prefix, R: c.R, Rate: int64(c.Rate), Restart: c.Restart, Observer: progress.observer(),
	})
	progress.end()
	if err != nil && ctx.Err() != nil {
		err = errors.New("interrupted")
	}
	switch {
	case err != nil && c.Place == "-":
		return fmt.Errorf("%w; the output is incomplete", plain(err))
	case err != nil && info.Size > 0:
		return fmt.Errorf("%w; the same command continues the backup", plain(err))
	case err != nil:
		return plain(err)
	case c.Place == "-":
		_, err = fmt.Fprintln(s.err, describeBackup(info))
	default:
		_, err = fmt.Fprintln(s.out, describeBackup(info)+"; read again: every checksum holds")
	}
	return err
}

func describeBackup(info backup.Info) string {
	return fmt.Sprintf("%s, %s, %s, %s of values in %s", counted(info.Keys, "key"), counted(len(info.Buckets), "bucket"),
		counted(len(info.Users), "user"), humanBytes(info.Bytes), humanBytes(info.Size))
}

func counted[N int | int64](n N, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// Run checks the backup.
func (c *backupVerify) Run(ctx context.Context, s *streams) error {
	source, err := c.source(ctx, s)
	if err != nil {
		return err
	}
	defer closeIfFile(source)
	info, err := backup.Verify(ctx, source)
	if err != nil {
		return aboutDamage(err)
	}
	fmt.Fprintf(s.out, "begun %s\n", info.Begun.Format(time.RFC3339))
	if info.Region != "" {
		fmt.Fprintf(s.out, "read in region %q: the latest writes of other regions may be missing\n", info.Region)
	}
	if len(info.Prefix) > 0 {
		fmt.Fprintf(s.out, "only keys that start with %q\n", info.Prefix)
	}
	for _, b := range info.Buckets {
		fmt.Fprintln(s.out, listed(strings.TrimSpace("bucket "+b.Name+" "+backup.Describe(b.Properties))))
	}
	_, err = fmt.Fprintln(s.out, describeBackup(info)+"; every checksum holds")
	return err
}

// aboutDamage says how to restore the rest of a damaged backup. That needs its first part.
func aboutDamage(err error) error {
	if d, ok := errors.AsType[*backup.DamageError](err); ok && d.Part > 1 {
		return fmt.Errorf("%w; dunlin restore --damaged skip restores all whole parts", err)
	}
	return err
}
