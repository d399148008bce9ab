package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/dunlindb/dunlin/api/admin"
	"github.com/dunlindb/dunlin/internal/config"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/ring"
)

const (
	// keyAccess is the file that has the last --access with which the data directory was used.
	keyAccess = "access"
	// leastSecret is how many characters a secret needs that protects users' data. A shorter secret can be guessed from one overheard
	// handshake of two nodes, or from one credential of the operator.
	leastSecret = 16
	// askLimit is how long a member may take to say whether it requires credentials.
	askLimit = 2 * time.Second
)

// decideAccess completes --access by what the data directory remembers: a forgotten variable must not open a node that required
// credentials. If nobody has ever decided, the setting stays empty, and the node is open.
func (n *Node) decideAccess(context.Context) error {
	kept, err := n.dir.Load(keyAccess)
	if err != nil {
		return config.Problem("data", err)
	}
	given := n.cfg.Access
	if given == "" {
		n.cfg.Access = string(kept)
	}
	if n.cfg.Access == config.AccessRequired && n.cfg.Secret == "" {
		return config.Problem("access", fmt.Errorf("%s was last used with required, which needs --secret (DUNLIN_SECRET) or --secret-file "+
			"(DUNLIN_SECRET_FILE); to answer clients without credentials, give open", n.cfg.Data))
	}
	if err := n.cfg.Validate(); err != nil { // what the directory remembers may not fit the other settings
		return err
	}
	if err := n.checkSecrets(); err != nil {
		return err
	}
	if given == "" || given == string(kept) {
		return nil
	}
	if err := n.dir.Save(keyAccess, []byte(given)); err != nil {
		return config.Problem("data", err)
	}
	return nil
}

// checkSecrets refuses secrets that are too weak to prove an operator by.
func (n *Node) checkSecrets() error {
	if n.cfg.Access != config.AccessRequired {
		return nil
	}
	for _, s := range []struct{ flag, secret string }{{"secret", n.cfg.Secret}, {"secret-accept", n.cfg.SecretAccept}} {
		if s.secret != "" && len(s.secret) < leastSecret {
			return config.Problem(s.flag, fmt.Errorf("has %d characters; --access required needs at least %d, such as those of openssl rand -hex 16",
				len(s.secret), leastSecret))
		}
	}
	return nil
}

// closeAsOthers has a new member require credentials as all the old ones do, if nobody has decided for it. While an old one is open, so is
// the new one: the operator may have closed the first nodes only, and still have clients without credentials.
func (n *Node) closeAsOthers(ctx context.Context, old []ring.NodeID) error {
	if n.cfg.Access != "" || len(n.cfg.Secret) < leastSecret {
		return nil
	}
	heard := false
	for _, id := range old {
		access, err := n.accessOf(ctx, id)
		if err != nil {
			n.log.Warn("cannot ask a member whether its clients need credentials, so this node may apply another rule; start that member",
				"op", "access", "peer", id, "err", err)
			continue
		}
		if heard = true; access != config.AccessRequired {
			return nil
		}
	}
	if !heard {
		return errors.New("no member says whether clients need credentials")
	}
	if err := n.dir.Save(keyAccess, []byte(config.AccessRequired)); err != nil {
		return err
	}
	n.handler.RequireCredentials()
	n.log.Info("clients need credentials here, as at all other members; --access open would change that", "op", "access")
	return nil
}

// accessOf asks a member for its --access. Older programs do not know it, and are open.
func (n *Node) accessOf(ctx context.Context, id ring.NodeID) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, askLimit)
	defer cancel()
	body, err := n.transport.Call(ctx, id, admin.EndpointReport, nil)
	if peer.Older(err) {
		return config.AccessOpen, nil
	}
	if err != nil {
		return "", err
	}
	var said struct{ Access string }
	return said.Access, json.Unmarshal(body, &said)
}

// exposed says that other machines can reach this node, that it asks its clients for no credentials, and that nobody has decided so.
// Otherwise it is empty.
func (n *Node) exposed() string {
	if n.cfg.Access != "" {
		return ""
	}
	var open []string
	for _, l := range []net.Listener{n.listener, n.secured.listener} {
		if l == nil { // there is no --https
			continue
		}
		if tcp, ok := l.Addr().(*net.TCPAddr); ok && !tcp.IP.IsLoopback() {
			open = append(open, l.Addr().String())
		}
	}
	if len(open) == 0 {
		return ""
	}
	return fmt.Sprintf("clients need no credentials: whoever reaches %s may read and delete everything. Restart with --access required, "+
		"or with --access open if that is intended", strings.Join(open, " or "))
}
