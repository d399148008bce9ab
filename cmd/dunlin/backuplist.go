package main

import (
	"context"
	"fmt"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/dunlindb/dunlin/internal/command/backup"
)

type backupList struct {
	placeFlags `embed:""`
	Newest     bool `help:"Print only the place of the newest complete backup that --keep has made."`
}

// Help is shown below the flags of backup list.
func (backupList) Help() string {
	return `PLACE is a directory or an S3 path. Only the two ends of each backup are read; dunlin backup verify checks all of one.
To restore the newest: dunlin restore PLACE --newest`
}

// Run lists the backups.
func (c *backupList) Run(ctx context.Context, s *streams) error {
	if c.Newest {
		place, err := c.newest(ctx, s)
		if err == nil {
			_, err = fmt.Fprintln(s.out, place)
		}
		return err
	}
	shelf, err := c.shelf(ctx, s)
	if err != nil {
		return err
	}
	all, err := backup.List(ctx, shelf)
	if err != nil {
		return err
	}
	if len(all) == 0 {
		_, err := fmt.Fprintf(s.err, "%s holds no backups\n", c.Place)
		return err
	}
	table := tabwriter.NewWriter(s.out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "BACKUP\tBEGUN\tCLUSTER\tSIZE\tSTATE")
	for _, b := range all {
		begun := "-"
		if !b.Begun.IsZero() {
			begun = b.Begun.Format(time.RFC3339)
		}
		size := strings.ReplaceAll(humanBytes(b.Size), " ", "")
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\n", listed(shelf.Place(b.Name)), begun, listed(short(b.Cluster)), size, oneLine(stateOf(b)))
	}
	return table.Flush()
}

func stateOf(b backup.Listed) string {
	switch {
	case !b.Finished:
		return "unfinished"
	case b.Err != nil:
		return "unreadable: " + b.Err.Error()
	case b.Partial() != "":
		return "partial: " + b.Partial()
	}
	return "complete"
}
