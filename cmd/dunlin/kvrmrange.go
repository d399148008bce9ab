package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/dunlindb/dunlin/client"
)

type kvRmRange struct {
	nodes  `embed:""`
	Bucket string   `arg:"" help:"Bucket."`
	Prefix []string `required:"" sep:"none" placeholder:"TEXT" help:"Only keys that begin with this."`
	After  []string `sep:"none" placeholder:"KEY" help:"Only keys that sort after this one."`
	Before []string `sep:"none" placeholder:"KEY" help:"Only keys that sort before this one."`
	R      string   `name:"r" placeholder:"1..N|one|local|quorum|all" help:"Replicas that list each key."`
	W      string   `name:"w" placeholder:"1..N|one|local|each|quorum|all" help:"Replicas to wait for with each delete."`
}

// Help is shown below the flags of rm-range.
func (kvRmRange) Help() string {
	return `Asks no question: dunlin kv ls with the same flags shows the keys first. A key that is written meanwhile may stay.`
}

// Run deletes a range of keys.
func (c *kvRmRange) Run(ctx context.Context, s *streams) error {
	var left keysLeft
	opt := client.DeleteRange{R: c.R, W: c.W, Incomplete: left.record}
	var err error
	if opt.Prefix, err = bound("--prefix", c.Prefix); err != nil {
		return err
	}
	if opt.After, err = bound("--after", c.After); err != nil {
		return err
	}
	if opt.Before, err = bound("--before", c.Before); err != nil {
		return err
	}
	cluster, err := c.connect(ctx, client.Options{Tries: 10})
	if err != nil {
		return err
	}
	defer cluster.Close()
	deleted, err := deleteAwaitingRoom(ctx, s.err, func(int64) (int64, error) { return cluster.Bucket(c.Bucket).DeleteRange(ctx, opt) })
	if err == nil || deleted > 0 {
		fmt.Fprintf(s.out, "%s deleted\n", counted(deleted, "key"))
	}
	left.warn(s.err)
	switch p, refused := errors.AsType[*client.Problem](err); {
	case err == nil:
		return nil
	case refused && p.Status == http.StatusMethodNotAllowed:
		return errors.New("this node cannot delete a range; upgrade it, or give the --url of a newer node")
	case refused && p.Status < http.StatusInternalServerError:
		return plain(err)
	}
	return fmt.Errorf("%w; run the command again to delete the rest", plain(err))
}

// bound returns the value of a flag that narrows a range. It refuses an empty or repeated one, since neither an unset variable nor
// an ignored value may widen the range.
func bound(flag string, given []string) (string, error) {
	switch {
	case len(given) == 0:
		return "", nil
	case len(given) > 1:
		return "", fmt.Errorf("%s is given twice, so nothing was deleted; give it once", flag)
	case given[0] == "":
		return "", fmt.Errorf("%s is empty, so nothing was deleted; check its value, or see dunlin bucket rm to delete all keys", flag)
	}
	return given[0], nil
}
