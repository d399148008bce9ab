package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/command/backup"
	"github.com/dunlindb/dunlin/internal/config"
)

type backupCmd struct {
	Save   backupSave   `cmd:"" default:"withargs" help:"Make a backup. The word save may be left out."`
	Verify backupVerify `cmd:"" help:"Check all checksums of a backup, and show what it holds. Needs no cluster."`
	List   backupList   `cmd:"" aliases:"ls" help:"List the backups in a directory or an S3 path. Needs no cluster."`
}

// Help is shown above the commands of backup.
func (backupCmd) Help() string {
	return "dunlin backup FILE makes a backup. dunlin backup save --help lists its flags."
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
	Keep      *int   `placeholder:"N" help:"PLACE is a directory or an S3 path: add a dated backup, and keep the last N. For scheduled jobs."`
	Partial   bool   `help:"Print no note if the token may not read all buckets and the users."`
	Force     bool   `help:"Accept an empty backup, and replace a file that holds more, or another cluster."`
}

type backupVerify struct {
	placeFlags `embed:""`
	newestFlag `embed:""`
}

// Help is shown below the flags of backup.
func (backupSave) Help() string {
	return `A backup holds values with their siblings, content types and expiry, the properties of the buckets and, without
--bucket, the users. It has every write that a quorum had acknowledged before it began, unless that was replaced since.
Writes during the backup may or may not be in it. With several regions, it reads only the region of the nodes that it
asks, and may lack the latest writes of other regions; --r all includes them.

A bucket without a quorum does not stop the others. That backup is partial, replaces no fuller one, and exits with 1.

The same command continues an interrupted backup, except in a pipe. A file gets its name after it was read again.
With --keep, each run begins a new backup, and prints only problems unless it runs in a terminal.`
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
	streams     *streams
	notes       io.Writer
	end         func()
	keys, bytes atomic.Int64
}

func newKeyProgress(s *streams) *keyProgress {
	return &keyProgress{streams: s, notes: s.err, end: func() {}}
}

func (p *keyProgress) observer() backup.Observer {
	return backup.Observer{
		Begin: func(total int64) {
			notes, end := showProgress(p.notes, func() position {
				keys := p.keys.Load()
				return position{keys, total, fmt.Sprintf("%d of %d keys, %s", keys, total, humanBytes(p.bytes.Load()))}
			})
			stderr := p.streams.err
			if p.notes == stderr { // the bar would erase what others write to stderr, such as the notes about S3
				p.streams.err = notes
			}
			p.notes, p.end = notes, func() { end(); p.streams.err = stderr }
		},
		Progress: func(done backup.Totals) {
			p.keys.Store(done.Keys)
			p.bytes.Store(done.Bytes)
		},
		Note: func(text string) { fmt.Fprintln(p.notes, "note: "+oneLine(text)) },
	}
}

// commandWords are names of files that may be meant as a command.
var commandWords = []string{"help", "status", "show", "info", "check", "restore", "create", "prune", "latest", "newest"}

// Run makes the backup.
func (c *backupSave) Run(ctx context.Context, s *streams) error {
	if _, err := os.Stat(c.Place); err != nil && c.Keep == nil && slices.Contains(commandWords, c.Place) {
		fmt.Fprintf(s.err, "note: %s is taken as the name of a file; the commands of backup are save, verify and list\n", c.Place)
	}
	if c.Keep != nil {
		return c.saveDated(ctx, s)
	}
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
	info, err := backup.Save(ctx, cluster, target, c.options(id, progress))
	progress.end()
	if err != nil && ctx.Err() != nil {
		err = errors.New("interrupted")
	}
	switch {
	case errors.Is(err, backup.ErrIncomplete):
		return aboutIncomplete(err)
	case errors.Is(err, backup.ErrUnrestorable), errors.Is(err, backup.ErrBusy):
		return err
	case err != nil && c.Place == "-":
		return fmt.Errorf("%w; the output is incomplete", plain(err))
	case err != nil && info.Size > 0:
		return fmt.Errorf("%w; the same command continues the backup", plain(err))
	case err != nil:
		return plain(err)
	case c.Place == "-": // nobody knows whether the reader of the pipe stores it, so the cluster does not record it
		_, err = fmt.Fprintln(s.err, describeBackup(info))
	default:
		reportBackup(ctx, s, cluster, info)
		_, err = fmt.Fprintln(s.out, describeBackup(info)+"; read again: every checksum holds")
	}
	return err
}

func (c *backupSave) options(clusterID string, progress *keyProgress) backup.SaveOptions {
	return backup.SaveOptions{
		Cluster: clusterID, Buckets: slices.Compact(c.Bucket), Prefix: c.Prefix, R: c.R, Rate: int64(c.Rate),
		Restart: c.Restart, Partial: c.Partial, Force: c.Force, Patience: 30 * time.Second, Observer: progress.observer(),
	}
}

// saveDated is the scheduled job. A scheduler mails any output, so it prints none unless something is wrong.
func (c *backupSave) saveDated(ctx context.Context, s *streams) error {
	if *c.Keep < 1 {
		return fmt.Errorf("--keep %d would keep no backup; give 1 or more", *c.Keep)
	}
	shelf, err := c.shelf(ctx, s)
	if err != nil {
		return err
	}
	cluster, id, err := c.spread(ctx, s)
	if err != nil {
		return err
	}
	defer cluster.Close()
	progress := newKeyProgress(s)
	opt := c.options(id, progress)
	_, terminal := columns(s.err)
	if !terminal {
		progress.notes, opt.NoCount = io.Discard, true
		opt.Warn = notesTo(s)
	}
	res, err := backup.SaveDated(ctx, cluster, shelf, *c.Keep, opt)
	progress.end()
	for _, damage := range res.Damaged {
		fmt.Fprintf(s.err, "warning: %s; --keep does not count that backup; check the storage\n", oneLine(damage.Error()))
	}
	if res.Place != "" {
		reportBackup(ctx, s, cluster, res.Info)
	} else if ctx.Err() != nil {
		return errors.New("interrupted; the earlier backups are kept")
	}
	if err != nil || !terminal {
		return plain(aboutIncomplete(err))
	}
	_, err = fmt.Fprintf(s.out, "%s: %s; read again: every checksum holds\n", res.Place, describeBackup(res.Info))
	return err
}

// aboutIncomplete says what to do after a backup that could not read some buckets.
func aboutIncomplete(err error) error {
	if errors.Is(err, backup.ErrIncomplete) {
		return fmt.Errorf("%w; back up again when dunlin status shows all members up", err)
	}
	return err
}

// reportBackup has the cluster record a complete backup. A failure does not harm the backup, so it is only a warning.
func reportBackup(ctx context.Context, s *streams, cluster *client.Client, info backup.Info) {
	if info.Partial() != "" {
		return
	}
	for range cluster.Endpoints() { // during an upgrade, only some nodes know the request
		err := cluster.ReportBackup(ctx, time.Since(info.Begun))
		if errors.Is(err, client.ErrNotFound) {
			continue
		}
		if err != nil {
			fmt.Fprintf(s.err, "warning: the backup is good, but dunlin status and the alert do not know of it: %s\n", oneLine(plain(err).Error()))
		}
		return
	}
}

func describeBackup(info backup.Info) string {
	text := fmt.Sprintf("%s, %s, %s, %s of values in %s", counted(info.Keys, "key"), counted(len(info.Buckets), "bucket"),
		counted(len(info.Users), "user"), humanBytes(info.Bytes), humanBytes(info.Size))
	if why := info.Partial(); why != "" {
		text += "; partial (" + oneLine(why) + ")"
	}
	return text
}

func counted[N int | int64](n N, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// Run checks the backup.
func (c *backupVerify) Run(ctx context.Context, s *streams) error {
	source, err := c.source(ctx, s, c.Newest)
	if err != nil {
		return err
	}
	defer closeIfFile(source)
	info, err := backup.Check(ctx, source)
	if err != nil {
		return aboutDamage(err)
	}
	fmt.Fprintf(s.out, "begun %s\n", info.Begun.Format(time.RFC3339))
	fmt.Fprintf(s.out, "of cluster %s\n", listed(info.Cluster))
	if info.Region != "" {
		fmt.Fprintf(s.out, "read in region %q: the latest writes of other regions may be missing\n", info.Region)
	}
	for _, b := range info.Buckets {
		fmt.Fprintln(s.out, listed(strings.TrimSpace("bucket "+b.Name+" "+backup.Describe(b.Properties))))
	}
	_, err = fmt.Fprintln(s.out, describeBackup(info)+"; every checksum holds")
	return errors.Join(err, info.Shortfall.Err())
}

// aboutDamage says how to restore the rest of a damaged backup.
func aboutDamage(err error) error {
	if _, ok := errors.AsType[*backup.DamageError](err); ok {
		return fmt.Errorf("%w; dunlin restore --damaged skip restores all whole parts", err)
	}
	return err
}
