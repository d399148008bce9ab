package node

import (
	"github.com/dunlindb/dunlin/internal/config"
)

// secrets are those with which operators sign their credentials.
func (n *Node) secrets() (out []string) {
	for _, s := range []string{n.cfg.Secret, n.cfg.SecretAccept} {
		if s != "" && s != config.AcceptNone {
			out = append(out, s)
		}
	}
	return out
}
