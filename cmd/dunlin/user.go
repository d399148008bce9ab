package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/catalog/access"
)

type userCmd struct {
	Add    userAdd    `cmd:"" help:"Make a user, and print its first token."`
	Set    userSet    `cmd:"" help:"Replace the rights of a user."`
	Token  userToken  `cmd:"" help:"Print one more token for a user."`
	Revoke userRevoke `cmd:"" help:"Revoke a token, or all tokens of a user."`
	Rm     userRm     `cmd:"" help:"Delete a user, and revoke its tokens."`
	Ls     userLs     `cmd:"" help:"List the users, their rights, and the ids of their tokens."`
}

// rightsFlags are the rights of a user.
type rightsFlags struct {
	Read   []string `placeholder:"BUCKETS" help:"Buckets whose keys the user may read. A star ends a prefix: catalogue,cart-*"`
	Write  []string `placeholder:"BUCKETS" help:"Buckets whose keys the user may write, too."`
	Manage []string `placeholder:"BUCKETS" help:"Buckets whose properties the user may change, too."`
	Admin  bool     `help:"Everything: all buckets, members and users."`
}

func (f rightsFlags) user(name string) client.User {
	u := client.User{Name: name, Read: trimmed(f.Read), Write: trimmed(f.Write), Admin: trimmed(f.Manage)}
	if f.Admin {
		u.Admin = append(slices.DeleteFunc(u.Admin, func(bucket string) bool { return bucket == "*" }), "*")
	}
	return u
}

// trimmed returns the items of a list without the spaces after its commas.
func trimmed(list []string) (out []string) {
	for _, item := range list {
		out = append(out, strings.TrimSpace(item))
	}
	return out
}

// lifeFlag is the life of a token.
type lifeFlag struct {
	Expires time.Duration `placeholder:"DURATION" help:"How long the token is valid, e.g. 24h. Default: until it is revoked."`
}

// Validate is called by the parser, so that user add makes no user whose token is then refused.
func (f lifeFlag) Validate() error {
	if f.Expires != 0 && f.Expires < time.Second {
		return fmt.Errorf("--expires: %s is too short; use 1s or more, or leave it out", f.Expires)
	}
	return nil
}

type userAdd struct {
	nodes       `embed:""`
	rightsFlags `embed:""`
	lifeFlag    `embed:""`
	Name        string `arg:"" help:"Name of the user: A-Z a-z 0-9 . _ -"`
}

type userSet struct {
	nodes       `embed:""`
	rightsFlags `embed:""`
	Name        string `arg:"" help:"Name of the user."`
}

type userToken struct {
	nodes    `embed:""`
	lifeFlag `embed:""`
	Name     string `arg:"" help:"Name of the user."`
}

type userRevoke struct {
	nodes `embed:""`
	Name  string  `arg:"" help:"Name of the user."`
	ID    *string `arg:"" optional:"" help:"Id of the token, as user ls shows it, or the token itself. Without it: all tokens of the user."`
}

type userRm struct {
	nodes `embed:""`
	Name  string `arg:"" help:"Name of the user."`
}

type userLs struct {
	nodes `embed:""`
}

// userLimit bounds a command about users.
const userLimit = time.Minute

// with calls do with a client, and turns a failure into words.
func (n nodes) with(ctx context.Context, do func(context.Context, *client.Client) error) error {
	ctx, cancel := context.WithTimeout(ctx, userLimit)
	defer cancel()
	c, err := n.connect(ctx, client.Options{Tries: 2})
	if err != nil {
		return err
	}
	return plain(do(ctx, c))
}

// Run makes the user.
func (c *userAdd) Run(ctx context.Context, s *streams) error {
	return c.with(ctx, func(ctx context.Context, cluster *client.Client) error {
		_, err := cluster.CreateUser(ctx, c.user(c.Name))
		if p, ok := errors.AsType[*client.Problem](err); ok && p.Detail == access.ErrExists.Error() {
			return fmt.Errorf("%w; dunlin user token prints a new token for it, and dunlin user set changes its rights", err)
		}
		if err != nil {
			return err
		}
		if err := printToken(ctx, s, cluster, c.Name, c.Expires); err != nil {
			return fmt.Errorf("%s has no token yet, see dunlin user token: %w", c.Name, err)
		}
		return nil
	})
}

// Run replaces the rights.
func (c *userSet) Run(ctx context.Context, s *streams) error {
	return c.with(ctx, func(ctx context.Context, cluster *client.Client) error {
		users, err := cluster.Users(ctx)
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(users, func(u client.User) bool { return u.Name == c.Name }) {
			return errors.New("there is no such user; dunlin user add makes it")
		}
		h, err := cluster.SetUser(ctx, c.user(c.Name))
		return showHolders(s.out, h, err, "keeps the old rights")
	})
}

// Run makes the token.
func (c *userToken) Run(ctx context.Context, s *streams) error {
	return c.with(ctx, func(ctx context.Context, cluster *client.Client) error {
		return printToken(ctx, s, cluster, c.Name, c.Expires)
	})
}

// Run revokes.
func (c *userRevoke) Run(ctx context.Context, s *streams) error {
	if strings.HasPrefix(c.Name, access.Prefix) {
		return errors.New("that is a token; give the name of its user first")
	}
	id := ""
	if c.ID != nil {
		if id = strings.TrimSpace(*c.ID); id == "" { // a variable that is not set, most likely
			return errors.New("the id of the token is empty; to revoke all tokens of the user, leave it out")
		}
	}
	if strings.HasPrefix(id, access.Prefix) { // logs on the way have the URL, which must not have the token
		id = access.TokenID(id)
	}
	return c.with(ctx, func(ctx context.Context, cluster *client.Client) error {
		h, err := cluster.Revoke(ctx, c.Name, id)
		return showHolders(s.out, h, err, "still accepts the revoked token")
	})
}

// Run deletes the user.
func (c *userRm) Run(ctx context.Context, s *streams) error {
	return c.with(ctx, func(ctx context.Context, cluster *client.Client) error {
		h, err := cluster.DeleteUser(ctx, c.Name)
		return showHolders(s.out, h, err, "still accepts the user's tokens")
	})
}

// printToken makes a token and prints it alone on stdout, for scripts.
func printToken(ctx context.Context, s *streams, cluster *client.Client, user string, life time.Duration) error {
	token, h, err := cluster.CreateToken(ctx, user, life)
	if err != nil {
		return err
	}
	if len(h.Missing) > 0 {
		if err := showHolders(s.err, h, nil, "refuses the token"); err != nil {
			return err
		}
	}
	_, err = fmt.Fprintln(s.out, token)
	return err
}

// showHolders prints where a change holds, and what the other nodes do until they know it.
func showHolders(w io.Writer, h client.Holders, err error, until string) error {
	if err != nil {
		return err
	}
	if len(h.Nodes) > 0 {
		fmt.Fprintf(w, "holds on %s\n", strings.Join(h.Nodes, ", "))
	}
	for _, node := range h.Missing {
		fmt.Fprintf(w, "%s does not confirm: it %s until it meets another node\n", node, until)
	}
	return nil
}

// Run lists the users.
func (c *userLs) Run(ctx context.Context, s *streams) error {
	return c.with(ctx, func(ctx context.Context, cluster *client.Client) error {
		users, err := cluster.Users(ctx)
		if err != nil {
			return err
		}
		tw := tabwriter.NewWriter(s.out, 0, 0, 2, ' ', 0)
		fmt.Fprintln(tw, "NAME\tREAD\tWRITE\tADMIN\tTOKEN\tCREATED\tEXPIRES")
		for _, u := range users {
			rights := strings.Join([]string{u.Name, dash(strings.Join(u.Read, ",")), dash(strings.Join(u.Write, ",")), dash(strings.Join(u.Admin, ","))}, "\t")
			for _, t := range u.Tokens {
				fmt.Fprintf(tw, "%s\t%s\t%s\t%s\n", rights, t.ID, t.Created.Format(time.DateTime), ends(t))
				rights = "\t\t\t"
			}
			if len(u.Tokens) == 0 {
				fmt.Fprintf(tw, "%s\t-\t-\t-\n", rights)
			}
		}
		return tw.Flush()
	})
}

func ends(t client.Token) string {
	switch {
	case t.Revoked:
		return "revoked"
	case t.Expires == nil:
		return "never"
	}
	return t.Expires.Format(time.DateTime)
}
